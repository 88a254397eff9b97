import { sources } from './tools/entries.mjs';

/** Dead files, exports and dependencies. What the entries export is public, so it counts as used. */
export default {
  entry: [
    ...sources,
    'bench/{main,member,contract,page}.mjs',
    'bench/{leaves-clients,leaves-gateway}.ts',
    '{demo,src/dashboard}/page/main.ts',
    'test/system/types/*.test-d.ts',
    'test/system/bundles/page.js',
    'test/system/browsers/{chat,store,lock}-page.ts',
    'test/system/runtime/contracts.{node,web}.ts',
    'test/system/types/consumer/app.ts',
    'test/system/field/member.ts',
    'test/system/interop/leaf-member.ts',
    'tools/{lint,release,smoke,wine/main}.mjs',
    'tools/complete-file.ts',
    'tools/sim/main.ts',
    'test/system/runtime/{members-{bun,deno,workerd},gateway-workerd,client-{program,workerd},{context,server}-program}.ts',
  ],
  project: [
    'src/**/*.ts',
    'test/**/*.ts',
    'demo/page/*.ts',
    '{bench,demo,tools}/**/*.mjs',
    'tools/**/*.ts',
    '!bench/peers/**',
    '!tools/typedoc/**',
    '*.{mjs,js,ts}',
  ],
  // These have packages of their own.
  ignore: ['test/system/frameworks/projects/**'],
  // Installed by the packages of tools/.
  ignoreDependencies: [
    '@rollup/plugin-node-resolve',
    '@types/react',
    '@types/react-dom',
    'axe-core',
    'miniflare',
    'playwright',
    'react',
    'rollup',
    'socket.io',
    'socket.io-adapter',
    'socket.io-client',
    'webpack',
    'workerd',
    'yjs',
  ],
  ignoreBinaries: ['apt-get', 'dpkg-deb', 'go', 'openssl', 'promtool', 'taskset', 'unshare', 'WebKitWebDriver', 'Xvfb'],
};
