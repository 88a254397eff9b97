// @ts-check
/** The page of properties and methods of the objects that most programs use. */
import { docOf, markdownOf, membersOf, table, ts } from './api.mjs';

/** The types on the page, and where a program gets one. */
const TYPES = {
  Cluster: '`startCluster` and `createCluster` resolve to the local [member](../guide/membership.md).',
  Member: '`cluster.members()`, `cluster.member(id)` and membership events describe a member with these fields.',
  Server: '`startServer` resolves to a [server](../guide/server.md).',
  Client: '`connect` returns a [client](../guide/client.md).',
  Subscription: '`client.subscribe` and `channels.subscribe` resolve to a [subscription](../guide/channels.md).',
  Store: '`createStore` resolves to a [store](../guide/store.md).',
};

const INTRO = `# Methods and properties

This page describes ${Object.keys(TYPES)
  .map((name) => `[${name}](#${name.toLowerCase()})`)
  .join(', ')}.
See also their [options](options.md) and [events](events.md). An [error code](errors.md) stands for a \`GossipError\` with that code.`;

/** Methods whose details are in the manual. The page shows only their first paragraph, and this link. */
const DETAILS = new Map([
  ['Cluster.leave', 'See [the steps and their times](../operate/production.md#shutdown-waits).'],
]);

/** The tags that the page shows besides parameters, with their labels. */
const LABELS = new Map([
  ['returns', 'Returns'],
  ['throws', 'Throws'],
]);

/** @param {string} text */
const oneLine = (text) => text.replace(/\s+/g, ' ').trim();

/**
 * Spells out a union of strings, whose name alone would not tell its values.
 * @param {import('typescript').TypeChecker} checker
 * @param {import('typescript').Type} type
 */
const typeText = (checker, type) =>
  type.isUnion() && type.types.every((one) => one.isStringLiteral())
    ? type.types
        .map(({ value }) => `'${value}'`)
        .sort()
        .join(' | ')
    : checker.typeToString(type);

/**
 * One overload of a method: its signature, its docstring, and a list of its tags.
 * @param {import('typescript').TypeChecker} checker
 * @param {string} name
 * @param {import('typescript').Signature} signature
 * @param {string | undefined} details
 */
function describeOverload(checker, name, signature, details) {
  const flags = ts.TypeFormatFlags.NoTruncation | ts.TypeFormatFlags.UseSingleQuotesForStringLiteralType;
  const node = signature.getDeclaration();
  /** @type {import('typescript').JSDocParameterTag[]} */
  const tags = ts.getJSDocTags(node);
  const items = tags.flatMap((tag) => {
    const label = tag.tagName.text === 'param' ? `\`${tag.name.getText()}\`:` : LABELS.get(tag.tagName.text);
    return label ? [`- ${label} ${oneLine(markdownOf(tag.comment)).replace(/^(- |GossipError )/, '')}`] : [];
  });
  const doc = details ? `${docOf(node).split('\n\n')[0]} ${details}` : docOf(node);
  return [`\`${name}${checker.signatureToString(signature, node, flags)}\``, doc, items.join('\n')];
}

/**
 * @param {ReturnType<typeof import('./api.mjs').loadApi>} api
 * @returns the page, and the methods that have no docstring.
 */
export function methodsPage({ checker, entries }) {
  const exported = entries.flatMap(({ exports }) => exports);
  const blocks = [INTRO];
  const problems = [];
  for (const [owner, origin] of Object.entries(TYPES)) {
    const properties = [];
    const methods = [];
    for (const member of membersOf(checker, exported.find(({ name }) => name === owner).symbol)) {
      const [node] = member.declarations;
      const type = checker.getTypeOfSymbol(member);
      if (member.flags & ts.SymbolFlags.Method) {
        if (!docOf(node)) problems.push(`${owner}.${member.name} has no docstring`);
        methods.push(`### ${owner.toLowerCase()}.${member.name}`);
        /** @type {readonly import('typescript').Signature[]} */
        const signatures = type.getCallSignatures();
        // The page of events describes the overloads of `on` for events.
        const overloads = signatures.filter(({ parameters }) => parameters[0]?.name !== 'event');
        const details = DETAILS.get(`${owner}.${member.name}`);
        for (const one of overloads) methods.push(...describeOverload(checker, member.name, one, details));
        if (member.name === 'on')
          methods.push(`It also takes the name of an [event](events.md#${owner.toLowerCase()}).`);
      } else properties.push([`\`${member.name}\``, `\`${typeText(checker, type)}\``, docOf(node)]);
    }
    const fields = properties.length > 0 ? table(['property', 'type', 'description'], properties) : '';
    blocks.push(`## ${owner}`, origin, fields, ...methods);
  }
  return { page: blocks.filter(Boolean).join('\n\n'), problems };
}
