// @ts-check
/** The page of properties and methods of the objects that most programs use. */
import { docOf, linkTo, markdownOf, membersOf, table, ts } from './api.mjs';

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

This page describes ${Object.keys(TYPES).map(linkTo).join(', ')}.
An [error code](errors.md) stands for a \`GossipError\` with that code.

The signatures show one type for the data of a message or request. If a [schema](../guide/messages.md#validation) transforms it, senders pass
the schema's input type instead. If a request has no data and you pass no options, you can omit \`data\`.`;

/** Methods whose details are in the manual. The page shows only their first paragraph, and this link. */
const DETAILS = new Map([
  ['Cluster.leave', 'See [the steps and their times](../operate/production.md#shutdown-waits).'],
]);

/** Methods that a guide describes. The page shows their signature and tags, and links to it in place of their text. */
const GUIDES = new Map([
  [
    'Cluster.reconnect',
    '[Logs a leaf in](../guide/leaves.md#log-in-and-out), with the current cookies or a new ticket.',
  ],
  ['Cluster.handle', 'Sets the handler for [requests](../guide/messages.md#send-a-request) of one type.'],
  ['Client.reconnect', 'Authenticates again at once, [after a login or logout](../guide/client.md#log-in-and-out).'],
  ['Server.attach', 'Adds [the paths of the server](../guide/server.md#paths) to an HTTP server.'],
  [
    'Server.fetch',
    'The request handler for [`Bun.serve`](../integrations/bun.md) and [`Deno.serve`](../integrations/deno.md).',
  ],
  ['Server.cron', 'Runs a [scheduled job](../guide/schedule.md) on one replica. Call it on every replica.'],
  [
    'Server.whileLeader',
    'Calls a function [on one replica](../guide/server.md#jobs-on-one-replica). Call it on every replica.',
  ],
  [
    'Server.close',
    'Leaves the cluster [gracefully](../operate/production.md#shutdown-waits), as `cluster.leave()` does.',
  ],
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
 * A signature without the type parameters for the input of a schema, which the introduction explains.
 * @param {string} signature
 */
export function withoutInputTypes(signature) {
  let text = signature;
  for (const [declaration, input, output = ''] of signature.matchAll(/, (\w*Input) = (\w+)/g)) {
    text = text.replace(declaration, '').replaceAll(new RegExp(`NoInfer<${input}>|\\b${input}\\b`, 'g'), output);
  }
  return text.replace(/(MessageType<\w+|RequestType<\w+, \w+), [\w, ]+>/, '$1>');
}

/**
 * Whether the page shows an overload. Events have their own page, and the introduction covers requests without data.
 * @param {import('typescript').Signature} signature
 */
const isShown = ({ parameters }) => parameters[0]?.name !== 'event' && parameters.at(-1)?.name !== 'none';

/**
 * One overload of a method: its signature, its docstring, and a list of its tags.
 * @param {import('typescript').TypeChecker} checker
 * @param {string} name
 * @param {import('typescript').Signature} signature
 * @param {string} call - such as `Cluster.leave`.
 */
function describeOverload(checker, name, signature, call) {
  const flags = ts.TypeFormatFlags.NoTruncation | ts.TypeFormatFlags.UseSingleQuotesForStringLiteralType;
  const node = signature.getDeclaration();
  /** @type {import('typescript').JSDocParameterTag[]} */
  const tags = ts.getJSDocTags(node);
  const items = tags.flatMap((tag) => {
    const label = tag.tagName.text === 'param' ? `\`${tag.name.getText()}\`:` : LABELS.get(tag.tagName.text);
    return label ? [`- ${label} ${oneLine(markdownOf(tag.comment)).replace(/^(- |GossipError )/, '')}`] : [];
  });
  const details = DETAILS.get(call);
  const doc = GUIDES.get(call) ?? (details ? `${docOf(node).split('\n\n')[0]} ${details}` : docOf(node));
  const text = withoutInputTypes(checker.signatureToString(signature, node, flags)).replaceAll('; }', ' }');
  return [`\`${name}${text}\``, doc, items.join('\n')];
}

/**
 * @param {ReturnType<typeof import('./api.mjs').loadApi>} api
 * @param {Map<string, string>} anchors - Where the page of options describes each call.
 * @returns the page, and the methods that have no docstring.
 */
export function methodsPage({ checker, entries }, anchors) {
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
        const call = `${owner}.${member.name}`;
        for (const one of signatures.filter(isShown))
          methods.push(...describeOverload(checker, member.name, one, call));
        if (anchors.has(call)) methods.push(`See its [options](options.md#${anchors.get(call)}).`);
        if (member.name === 'on')
          methods.push(`It also takes the name of an [event](events.md#${owner.toLowerCase()}).`);
      } else properties.push([`\`${member.name}\``, `\`${typeText(checker, type)}\``, docOf(node)]);
    }
    const fields = properties.length > 0 ? table(['property', 'type', 'description'], properties) : '';
    blocks.push(`## ${owner}`, origin, fields, ...methods);
  }
  return { page: blocks.filter(Boolean).join('\n\n'), problems };
}
