/** The pages of import paths, error codes and events. */
import { docOf, membersOf, table, ts } from './api.mjs';

const code = (text) => `\`${text}\``;

/** The string literals that a type, or the constraint of a type parameter, allows. */
function stringsOf(checker, type) {
  const allowed = checker.getBaseConstraintOfType(type) ?? type;
  return (allowed.isUnion() ? allowed.types : [allowed])
    .filter((one) => one.isStringLiteral())
    .map(({ value }) => value);
}

/** The first docstring in a piece of source text. */
const commentIn = (text) =>
  (/\/\*\*([\s\S]*?)\*\//.exec(text)?.[1] ?? '')
    .replace(/\s*\n\s*\*/g, ' ')
    .replace(/\{@link (\S+?)\}/g, '`$1`')
    .trim();

/** The descriptions of entries that have no file of their own. */
const ALIASES = {
  'isogossip/full': 'The main entry with full members, even if your bundler uses the `browser` export condition.',
};

/** Describes each entry by the first sentence of its file. */
export function importsPage({ entries }) {
  const valuesOf = ({ exports }) => exports.filter(({ isValue }) => isValue).map(({ name }) => code(name));
  const main = entries.find(({ subpath }) => subpath === '.');
  const row = (entry) => {
    const { path, file } = entry;
    const [sentence] = (ALIASES[path] ?? commentIn(file.text)).replace(/^`isogossip.*?`: /, '').split(/(?<=\.) /);
    const values = valuesOf(entry);
    const repeated = entry !== main && valuesOf(main).every((name) => values.includes(name));
    const shown = repeated
      ? ['Those of `isogossip`', ...values.filter((name) => !valuesOf(main).includes(name))]
      : values;
    return [code(path), sentence.replace(/^./, (first) => first.toUpperCase()), shown.join(', ')];
  };
  const head = ['import path', 'provides', 'exports besides types'];
  return `# Import paths

Most programs need only [six of these paths](compatibility.md).
Each feature has its own import path, so a bundle contains only what you import. Paths work with \`import\` and with
[\`require\`](../integrations/nestjs.md). In a browser bundle, \`isogossip\` creates only [leaves](../guide/leaves.md).
The [support matrix](runtimes-matrix.md) shows what is tested in each runtime.

## Paths that work without \`node:\` modules

${table(head, entries.filter(({ isomorphic }) => isomorphic).map(row))}

## Paths that need \`node:\` modules

${table(head, entries.filter(({ isomorphic }) => !isomorphic).map(row))}`;
}

/** @returns the page, and the codes that the docstring of `GossipErrorCode` does not describe. */
export function errorsPage({ checker, entries }) {
  const { symbol } = entries.flatMap(({ exports }) => exports).find(({ name }) => name === 'GossipErrorCode');
  const items = docOf(symbol.declarations[0]).matchAll(/^- `(\w+)`: (.*(?:\n +.*)*)/gm);
  const described = new Map([...items].map(([, name, text]) => [name, text]));
  const codes = stringsOf(checker, checker.getDeclaredTypeOfSymbol(symbol)).sort();
  const rows = codes.map((name) => [
    code(name),
    (described.get(name) ?? '').replace(/^./, (first) => first.toUpperCase()),
  ]);
  return {
    page: `# Error codes

Each \`GossipError\` has one of these codes. See also [how failures are reported](../guide/errors.md).

${table(['code', 'cause, effect and remedy'], rows)}`,
    problems: codes
      .filter((name) => !described.has(name))
      .map((name) => `the docstring of GossipErrorCode lacks ${name}`),
  };
}

/** The payload of the event `name` in a signature of `on`, and the property that declares it, if there is one. */
function eventOf(checker, signature, name) {
  const { constraint } = signature.declaration.typeParameters?.[0] ?? {};
  // on('name', (payload) => …), or without a payload
  if (!constraint || ts.isTypeReferenceNode(constraint)) {
    const [parameter] = signature.declaration.parameters[1].type.parameters;
    if (parameter) return { payload: checker.getTypeAtLocation(parameter) };
    return { payload: checker.getUndefinedType(), node: signature.declaration };
  }
  // on<K extends Union['type']>, or on<K extends 'a' | 'b'> with a payload of Extract<Union, { type: K }>
  if (ts.isIndexedAccessTypeNode(constraint) || ts.isUnionTypeNode(constraint)) {
    const union = constraint.objectType ?? signature.declaration.parameters[1].type.parameters[0].type.typeArguments[0];
    const { types } = checker.getTypeAtLocation(union);
    return { payload: types.find((one) => checker.getTypeOfSymbol(one.getProperty('type')).value === name) };
  }
  // on<K extends keyof Events>
  const property = checker.getTypeAtLocation(constraint.type).getProperty(name);
  return { payload: checker.getTypeOfSymbol(property), node: property.declarations?.[0] };
}

/** The types of a handler's arguments in the overload of `on` for this event alone, if there is one. */
function narrowedPayload(signature, name) {
  const overload = signature.declaration.symbol.declarations.find(
    ({ parameters }) => parameters[0].type.literal?.text === name,
  );
  return overload?.parameters[1].type.parameters.map((parameter) => code(parameter.getText())).join(', ');
}

function eventRow(checker, signature, name) {
  const { payload, node } = eventOf(checker, signature, name);
  const [declared] = payload.symbol?.declarations ?? [];
  // The docstring of a union's variant comes before its `|`.
  const variants = declared && ts.isUnionTypeNode(declared.parent) ? declared.parent : undefined;
  const start = variants && (variants.types[variants.types.indexOf(declared) - 1]?.end ?? variants.pos);
  const doc = variants
    ? commentIn(declared.getSourceFile().text.slice(start, declared.getStart()))
    : docOf(node) || docOf(declared);
  const fields = payload.getProperties().filter((field) => !(variants && field.name === 'type'));
  const carried =
    payload.isUnion() || payload.flags & ts.TypeFlags.Unknown
      ? code(checker.typeToString(payload))
      : fields.map((field) => code(field.name)).join(', ');
  const narrowed = payload.flags & ts.TypeFlags.Unknown && narrowedPayload(signature, name);
  return [code(name), narrowed || carried || 'none', doc];
}

/** @returns the page, and the events that have no docstring. */
export function eventsPage({ checker, entries }) {
  const emitters = new Map();
  for (const { name, symbol } of entries.flatMap(({ exports }) => exports)) {
    const on = membersOf(checker, symbol).find((member) => member.name === 'on');
    // A room's gateway has the events of any other. Those of a quorum are left to the API site, like its methods.
    if (!on || on.declarations[0].parent.symbol !== symbol || ['RoomGateway', 'Quorum'].includes(name)) continue;
    const events = checker
      .getTypeOfSymbol(on)
      .getCallSignatures()
      .flatMap((signature) =>
        stringsOf(checker, checker.getTypeOfSymbol(signature.parameters[0])).map((event) => ({ signature, event })),
      );
    const rows = events
      // An earlier overload for the same event only narrows its type.
      .filter(({ event }, at, all) => all.findLastIndex((one) => one.event === event) === at)
      .map(({ signature, event }) => eventRow(checker, signature, event));
    if (rows.length > 0)
      emitters.set(
        name,
        rows.sort(([a], [b]) => (a < b ? -1 : 1)),
      );
  }
  const sections = [...emitters].map(([name, rows]) => `## ${name}\n\n${table(['event', 'payload', 'meaning'], rows)}`);
  return {
    page: [
      '# Events\n\n`on(name, handler)` subscribes to an event, and returns a function that unsubscribes. [The API site](../README.md#reference) also has those of a `Quorum`.',
      ...sections,
    ].join('\n\n'),
    problems: [...emitters].flatMap(([name, rows]) =>
      rows.filter(([, , doc]) => !doc).map(([event]) => `the event ${event} of ${name} has no docstring`),
    ),
  };
}
