import { OptionDefaults } from 'typedoc';
import { entries, singleFile } from '../entries.mjs';
import { plainHeadings } from './manual.mjs';

const fromRoot = (path) => `../../${path}`;
const sources = new Set(entries.map(({ source }) => source).filter((source) => source !== singleFile));

/** `npm run docs`: the manual and the API of every entry as one site, in docs/api/. */
export default {
  // A name is documented under the first entry that exports it, and the single file only repeats others.
  entryPoints: [...sources, singleFile].map(fromRoot),
  projectDocuments: [
    '{CHANGELOG,CONTRIBUTING,SECURITY}.md',
    'docs/*.md',
    'docs/!(api)/**/*.md',
    '{bench,examples}/README.md',
    'examples/*/README.md',
  ].map(fromRoot),
  plugin: ['./manual.mjs'],
  theme: 'manual',
  customCss: 'manual.css',
  navigation: { includeFolders: false },
  headings: { readme: false, document: false },
  markdownItLoader: plainHeadings,
  searchInDocuments: true,
  searchGroupBoosts: { Properties: 0.2 },
  highlightLanguages: [...OptionDefaults.highlightLanguages, 'go', 'ini', 'nginx', 'sql', 'toml'],
  ignoredHighlightLanguages: ['caddyfile', 'haproxy'],
  out: fromRoot('docs/api'),
  tsconfig: fromRoot('tsconfig.build.json'),
  name: 'isogossip',
  readme: fromRoot('README.md'),
  excludeInternal: true,
  excludePrivate: true,
  externalSymbolLinkMappings: {
    '@types/node': { 'EventEmitter.defaultMaxListeners': 'https://nodejs.org/api/events.html' },
    isogossip: {
      '"cloudflare:workers".DurableObject': 'https://developers.cloudflare.com/durable-objects/api/base/',
      '"cloudflare:workers".env': 'https://developers.cloudflare.com/workers/runtime-apis/bindings/',
    },
  },
  sort: ['source-order'],
  // Links to lines of a host would be broken in a copy without it.
  disableSources: true,
  // The two halves of the v1 plug-in are opaque to users; packets are described in docs/internals/protocol/packets.md.
  intentionallyNotExported: [
    'ObjectState',
    'Lookup',
    'HttpResponse',
    'Additions',
    'EventOf',
    'FieldFor',
    'OptionalAsIn',
    'Or',
    'ReplaceableOf',
    'SessionOf',
    'Issue',
    'Sent',
    'V1Wire',
    'GoRulesFactory',
    'NativePacket',
    'V1Packet',
    'Exchanges',
    'Framer',
    'ClusterName',
    'Named',
    'KEY',
    'Publishable',
    'RequestWithoutData',
    'WithPartialLogger',
  ],
  blockTags: [...OptionDefaults.blockTags, '@source'],
  treatWarningsAsErrors: true,
};
