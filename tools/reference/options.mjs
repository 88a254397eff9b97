/** The page of options: one table for each options object that a public function or method takes. */
import { anchor, docOf, isPublic, linkTo, membersOf, table, ts } from './api.mjs';
import { defaultsIn, evaluate, statedValue } from './defaults.mjs';

const INTRO = `# Options and limits

Names that end in \`Ms\` are milliseconds, and sizes are bytes. An invalid option causes \`ERR_OPTION\`.
The [production guide](../operate/production.md) describes the environment variables.
The options of \`cluster.send\`, \`broadcast\` and \`request\` are described with [those methods](methods.md#cluster).

Your editor and [the API site](../README.md#reference) show every option with its type. This page omits low-level parts, such as the simulator,
small calls that a guide describes, and the options for tests: \`clock\`, \`random\` and \`seed\`.`;

/** The index at the top of the page: the calls that a reader looks for first, by area. */
const INDEX = {
  Members: ['startCluster', 'createCluster', 'createCluster timing', 'createCluster limits', 'withShutdown'],
  Services: ['createGroup', 'createRing'],
  Browsers: ['startServer', 'createGateway', 'createGateway limits', 'connect', 'createChannels'],
  'State and work': ['createStore', 'createLocks', 'createElection', 'createQuorum', 'once'],
  Transports: ['socketTransport', 'httpTransport', 'webSocketTransport'],
};

/** Sections that the page leaves to the docstrings and the API site. Their defaults are still checked. */
const OMITTED = [
  // Low-level parts, which few applications call.
  /^(createSimulation|Simulation\.|MemoryNetwork\.|Quorum\.|Locks\.recover$|Election\.changeVoters$)/,
  // A guide describes each of their options.
  /^(defineRequest|GossipProvider|createAdapter|Exposed(Request|Store|Locks|Election|Metadata))$/,
  /^(createTestCluster$|TestCluster\.)/,
  /^(createDataGroup|DataGroup\..*|gossipV1|voterFile|useMembers|Streams\.(resume|cancel))$/,
];

/** Options that only tests pass. The page omits them too. */
const FOR_TESTS = ['clock', 'random', 'seed'];

/** Interfaces that a plug-in implements, and that applications do not call. */
const PLUG_INS = /Transport$|^BunServer$/;

/** The types of options that get a table of their own. */
const NESTED = /^(Partial<)?\w*(Limits|Timing|Options|Policy)\b|^\{/;

/** The named variants of an option that get a table of their own. */
const KINDS = /^Exposed|^AutomaticVoters$/;

/** Calls that share options are described under the first of them, so these come last, in this order. */
const BORROWERS = [/^(DataGroup|Counter|Register|StoreMap|StoreSet)\.|^startCluster$/, /^startServer$|^Server\./];

/** Options that a call declares again with the same meaning and default, by the section that describes them. */
const REPEATED = {
  createElection: { createQuorum: ['voters', 'leaseMs', 'storage', 'clock', 'random'] },
  createLocks: { createQuorum: ['clock', 'random'] },
  'Channels.subscribe': { 'Client.subscribe': ['presence', 'signal'] },
  webSocketTransport: { connect: ['ticket', 'protocols', 'random'] },
  defineRoom: { startServer: ['expose', 'onPublish'] },
  createSimulation: { createCluster: ['preset', 'timing', 'limits'] },
  'Simulation.gateway': { createGateway: ['pingIntervalMs', 'batchMs', 'resumeMs'] },
  'TestCluster.addGateway': {
    startServer: ['expose', 'onPublish', 'connectionLimits'],
    createChannels: ['serverOnly'],
  },
  'TestCluster.addLeaf': { 'TestCluster.connect': ['headers'], connect: ['ticket'] },
};

/** The reason after a number, as in "256, as in the Go library", which only contributors need. */
const ORIGIN = /(?<=^\d.*), (as|like|because|which is) .*/;

const code = (text) => `\`${text}\``;
/** @param {string[]} items */
const listOf = (items) => new Intl.ListFormat('en-GB').format(items);
const format = (value) => (typeof value === 'number' ? value.toLocaleString('en-US') : code(value));

/** The fields of an options object. Of a union, those of all its variants. */
function fieldsOf(checker, type) {
  const variants = (type.isUnion() ? type.types : [type]).filter(({ flags }) => !(flags & ts.TypeFlags.String));
  const isOptional = (symbol) => !symbol || symbol.flags & ts.SymbolFlags.Optional;
  const fields = variants
    .flatMap((variant) => variant.getProperties())
    .filter(isPublic)
    .map((symbol) => ({
      name: symbol.name,
      node: symbol.declarations?.[0],
      type: checker.getTypeOfSymbol(symbol).getNonNullableType(),
      isRequired: !variants.some((variant) => isOptional(variant.getProperty(symbol.name))),
    }))
    .filter(
      ({ node, type }) => node?.type && !node.getSourceFile().isDeclarationFile && !(type.flags & ts.TypeFlags.Never),
    );
  return fields.filter(({ name }, index) => fields.findIndex((other) => other.name === name) === index);
}

/** Each public function and method that has options, with their fields. */
function* callsOf({ checker, entries }) {
  // These entries repeat others.
  for (const { path, exports } of entries.filter(({ subpath }) => !['./full', './browser'].includes(subpath))) {
    const functions = exports.filter(({ symbol }) => symbol.flags & ts.SymbolFlags.Function);
    const methods = exports
      .filter(({ name }) => !PLUG_INS.test(name))
      .flatMap((owner) =>
        membersOf(checker, owner.symbol).map((symbol) => ({ name: `${owner.name}.${symbol.name}`, symbol })),
      )
      .filter(({ symbol }) => symbol.flags & ts.SymbolFlags.Method);
    for (const { name, symbol } of [...functions, ...methods]) {
      // Of several overloads, the one with the most options.
      const size = (parameter) => checker.getTypeOfSymbol(parameter).getNonNullableType().getProperties().length;
      const [options, ...others] = checker
        .getTypeOfSymbol(symbol)
        .getCallSignatures()
        .flatMap(({ parameters }) => parameters)
        .filter(({ valueDeclaration }) => /options|criteria|GatewayInput|^\{/i.test(valueDeclaration.getText()))
        .sort((a, b) => size(b) - size(a));
      const fieldsIn = (parameter) => fieldsOf(checker, checker.getTypeOfSymbol(parameter).getNonNullableType());
      const fields = options ? fieldsIn(options) : [];
      // An option is required only if every overload has it.
      for (const field of fields) {
        field.isRequired &&= others.every((other) => fieldsIn(other).some(({ name }) => name === field.name));
      }
      // A method may describe its few options in one tag.
      const tag = options && ts.getJSDocParameterTags(options.valueDeclaration)[0];
      const summary = ts.getTextOfJSDocComment(tag?.comment)?.replace(/^- /, '').replace(/^ +/gm, '');
      if (fields.some(({ node }) => docOf(node))) yield { path, name, fields };
      // The page of methods shows that tag for those of a cluster or a client.
      else if (fields.length > 0 && summary && !/^(Cluster|Client)\./.test(name))
        yield { path, name, fields: [], summary };
    }
  }
}

/** One section for each options object. A field is described once, and later sections link to it. */
function sectionsOf(api) {
  const sections = [];
  const homes = new Map();
  const add = (path, name, fields, summary) => {
    const same = sections.find(
      (other) =>
        other.summary === summary &&
        other.fields.length === fields.length &&
        other.fields.every(({ node }, index) => node === fields[index].node),
    );
    if (same) {
      // A nested object, whose name has a space, links here from its row.
      if (same.title !== name && !name.includes(' ')) same.also.add(name);
      return same;
    }
    const title = sections.some((other) => other.title === name) ? `${name} (${path.replace('isogossip/', '')})` : name;
    const homeOf = (field) =>
      homes.get(field.node) ??
      Object.entries(REPEATED[title] ?? {}).find(([, names]) => names.includes(field.name))?.[0];
    const own = fields.filter((field) => !homeOf(field));
    const section = { path, title, fields, own, summary, also: new Set(), shared: new Map() };
    sections.push(section);
    for (const field of fields) {
      const home = homeOf(field);
      if (home) section.shared.set(home, [...(section.shared.get(home) ?? []), field.name]);
      else homes.set(field.node, title);
    }
    for (const field of own.filter(({ node }) => NESTED.test(node.type.getText()))) {
      const inner = fieldsOf(api.checker, field.type);
      if (inner.some(({ node }) => docOf(node))) field.section = add(path, `${name} ${field.name}`, inner);
    }
    // The kinds of entries in `expose`, and the object form of `voters`.
    const entries = own.flatMap(
      ({ type }) => (type.isIntersection() ? type.types[0] : type).getNumberIndexType()?.types ?? [],
    );
    const variants = own.flatMap(({ type }) => (type.isUnion() ? type.types : []));
    for (const kind of [...entries, ...variants].filter(({ symbol }) => KINDS.test(symbol?.name))) {
      if (sections.some(({ title }) => title === kind.symbol.name)) continue;
      add(path, kind.symbol.name, fieldsOf(api.checker, kind), docOf(kind.symbol.declarations[0]));
    }
    return section;
  };
  const calls = [...callsOf(api)];
  const rank = ({ name }) => BORROWERS.findIndex((names) => names.test(name));
  for (const { path, name, fields, summary } of calls.toSorted((a, b) => rank(a) - rank(b)))
    add(path, name, fields, summary);
  const place = (section) => calls.findIndex(({ path }) => path === section.path);
  return sections.sort((a, b) => place(a) - place(b));
}

/** Takes "Default: …" or ", default …" out of a docstring, up to the end of its sentence. */
function splitDefault(doc) {
  const [part = '', start, stated = ''] =
    /(\bDefault(?: and maximum)?:?|,\s+default)\s+([\s\S]*?)(?:\.(?=\s|$)|$)/.exec(doc) ?? [];
  const left = start?.startsWith(',') ? '.' : start?.includes('maximum') ? 'The default is also the maximum.' : '';
  return { stated: stated.replace(/\s+/g, ' '), rest: doc.replace(part, left) };
}

/** Compares the default in a docstring with the code. @returns what is wrong, if anything. */
function checkDefault(doc, defaults) {
  const { stated, rest } = splitDefault(doc);
  if (/\bdefault(s to| is)? \d/.test(rest)) return 'write its default as a sentence that starts with "Default:"';
  const claimed = statedValue(stated);
  if (claimed === undefined) return undefined;
  const actual = defaults.filter((value) => typeof value === typeof claimed);
  // A flag that is not set is off, and a word that no string matches is a name such as `console`.
  if (actual.length === 0 && (claimed === false || typeof claimed === 'string')) return undefined;
  if (actual.length === 1 && actual[0] === claimed) return undefined;
  const found =
    actual.length > 0 ? actual.join(' and ') : 'no default in a form that tools/reference/defaults.mjs reads';
  return `its docstring has the default "${stated}", but the code has ${found}`;
}

/** An option's type as it is written, without comments. */
function typeOf(node) {
  const parameters = ts.isMethodSignature(node)
    ? `(${node.parameters.map((one) => one.getText()).join(', ')}) => `
    : '';
  const written = (parameters + node.type.getText()).replace(/\/\*.*?\*\/|^\| /gs, '');
  return code(ts.isUnionTypeNode(node.type) && !parameters ? written.replace(/ \| undefined$/, '') : written);
}

function optionsTable(fields) {
  const row = ({ name, node, isRequired, section }) => {
    const { stated, rest } = splitDefault(docOf(node));
    const type = section ? `[object](#${anchor(section.title)})` : typeOf(node);
    return [
      // A type of one word, such as `number` or `Codec`, adds nothing to the description.
      /^`\w+`$/.test(type) ? code(name) : `${code(name)}: ${type}`,
      stated.replace(ORIGIN, '') || (isRequired ? '*required*' : ''),
      rest,
    ];
  };
  const rows = [['option', 'default', 'description'], ...fields.map(row)];
  const hasDefaults = rows.slice(1).some(([, stated]) => stated);
  const [head, ...body] = hasDefaults ? rows : rows.map((cells) => cells.toSpliced(1, 1));
  return table(head, body);
}

/** The timing options have one default for each preset. */
function timingTable(fields, presets) {
  return table(
    ['option', ...Object.keys(presets).map(code), 'description'],
    fields.map(({ name, node }) => [
      code(name),
      ...Object.values(presets).map((preset) => format(preset[name])),
      docOf(node),
    ]),
  );
}

/** The limits that an entry exports as a constant, and that no option changes. */
function fixedLimits(checker, { exports }, sections) {
  const configurable = new Set(sections.flatMap(({ fields }) => fields.map(({ name }) => name)));
  return exports
    .filter(({ name }) => name.endsWith('_LIMITS'))
    .flatMap(({ name, symbol }) => {
      const values = evaluate(checker, symbol.valueDeclaration.initializer);
      const rows = checker
        .getTypeOfSymbol(symbol)
        .getProperties()
        .filter((limit) => !configurable.has(limit.name))
        .map((limit) => [code(limit.name), format(values[limit.name]), docOf(limit.valueDeclaration)]);
      return rows.length > 0
        ? [`### ${name}`, 'These limits are fixed.', table(['limit', 'value', 'description'], rows)]
        : [];
    });
}

/** @typedef {ReturnType<typeof sectionsOf>[number]} Section */

/**
 * The options among those of another section that a section does not take.
 * @param {Section} section
 * @param {{ name: string }[]} options
 */
const lackedBy = ({ fields }, options) =>
  options.map(({ name }) => name).filter((name) => !fields.some((field) => field.name === name));

/**
 * Says which options a section takes from others: by name, or by those that it does not take if they are fewer.
 * @param {Section} section
 * @param {Section[]} sections
 */
function sharedText(section, sections) {
  const homes = sections.filter(({ title }) => section.shared.has(title));
  // A section that is taken whole has its own links to the rest of its options.
  const whole = homes.filter((home) => home.shared.size > 0 && lackedBy(section, home.fields).length === 0);
  const parts = homes
    .filter(({ title }) => !whole.some(({ shared }) => shared.has(title)))
    .map((home) => {
      const names = section.shared.get(home.title);
      const lacking = lackedBy(section, home.own);
      const link = linkTo(home.title);
      if (!whole.includes(home) && names.length <= lacking.length + 5)
        return `${listOf(names.map(code))} as in ${link}`;
      return `the options of ${link}${lacking.length > 0 ? ` except ${listOf(lacking.map(code))}` : ''}`;
    });
  if (parts.length === 0) return '';
  const start = section.own.length > 0 ? 'It also takes' : 'It takes';
  return parts.length > 1 ? `${start}:\n\n${parts.map((part) => `- ${part}`).join('\n')}` : `${start} ${parts[0]}.`;
}

/** The entries of `REPEATED` whose other section does not describe the option, or gives it another number. */
function checkRepeated({ title, fields }, sections) {
  const defaultIn = (list, name) => {
    const field = list.find((one) => one.name === name);
    return field && String(statedValue(splitDefault(docOf(field.node)).stated));
  };
  return Object.entries(REPEATED[title] ?? {}).flatMap(([home, names]) => {
    const { own = [] } = sections.find((other) => other.title === home) ?? {};
    return names
      .filter((name) => defaultIn(fields, name) !== defaultIn(own, name))
      .map((name) => `option ${name} of ${title} differs from that of ${home}; remove it from REPEATED`);
  });
}

/**
 * The sections that the page shows, without the options for tests.
 * @param {Section[]} sections
 */
function shownOf(sections) {
  const isShown = (name) => !FOR_TESTS.includes(name);
  const isOmitted = (title) => OMITTED.some((titles) => titles.test(title));
  const shownIn = (fields) => fields.filter(({ name }) => isShown(name));
  return sections
    .filter(({ title }) => !isOmitted(title))
    .map((section) => ({
      ...section,
      fields: shownIn(section.fields),
      own: shownIn(section.own),
      also: new Set([...section.also].filter((call) => !isOmitted(call))),
      shared: new Map(
        [...section.shared].flatMap(([home, names]) => (names.some(isShown) ? [[home, names.filter(isShown)]] : [])),
      ),
    }));
}

/** @returns the page, the anchor for each call, and each default in a docstring that the code does not confirm. */
export function optionsPage(api) {
  const sections = sectionsOf(api);
  const shown = shownOf(sections);
  const presets = api.entries.flatMap(({ exports }) => exports).find(({ name }) => name === 'PRESETS');
  const render = (section) => {
    const { title, own, summary, also } = section;
    return [
      `### ${title}`,
      summary,
      own.length > 0 &&
        (title.endsWith(' timing')
          ? timingTable(own, evaluate(api.checker, presets.symbol.valueDeclaration.initializer))
          : optionsTable(own)),
      sharedText(section, shown),
      also.size > 0 && `The same options apply to ${listOf([...also].map(code))}.`,
    ];
  };
  const index = table(
    ['area', 'main calls'],
    Object.entries(INDEX).map(([area, titles]) => [area, titles.map(linkTo).join(', ')]),
  );
  const body = api.entries.flatMap((entry) => {
    const own = shown.filter(({ path }) => path === entry.path);
    return own.length > 0
      ? [`## ${code(entry.path)}`, ...own.flatMap(render), ...fixedLimits(api.checker, entry, sections)]
      : [];
  });

  const defaultsOf = defaultsIn(api);
  const problems = sections.flatMap(({ title, fields, own }) =>
    (REPEATED[title] ? fields : own).flatMap(({ name, node }) => {
      const problem = checkDefault(docOf(node), defaultsOf(node));
      return problem ? [`option ${name} of ${title}: ${problem}`] : [];
    }),
  );
  problems.push(...sections.flatMap((section) => checkRepeated(section, sections)));
  for (const { title, shared } of shown) {
    const lost = [...shared.keys()].filter((home) => !shown.some((other) => other.title === home));
    problems.push(...lost.map((home) => `${title} takes options from ${home}; remove that from OMITTED`));
  }
  const anchors = new Map(shown.flatMap(({ title, also }) => [title, ...also].map((call) => [call, anchor(title)])));
  return { page: [INTRO, index, ...body].filter(Boolean).join('\n\n'), anchors, problems };
}
