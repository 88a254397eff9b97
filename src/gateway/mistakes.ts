/**
 * Warns of valid calls that have no effect at browsers, once for each type or store. What other servers handle is
 * unknown, so some checks run only at a cluster's only server, as in development.
 */
import { isolate } from '../base/async-context.js';
import { sleep } from '../base/deadline.js';
import type { Shell } from '../cluster/shell.js';
import { APPLICATION_TYPE_MIN, readNamed, type TypeKey } from '../messages/message-types.js';
import type { TypedMessage } from '../protocol/leaf-host/gateway-context.js';
import type { ClientsOptions } from './clients/options.js';

/** The types or stores that are remembered for each kind of mistake. Others get no warning. Source: guess. */
const SUBJECTS_MAX = 100;
/** How long a server may take to open a store that a leaf has asked for. Source: guess. */
const OPEN_MS = 5000;

const SHARE_TYPE = "add shared: true to the type's entry in the gateway's option expose";

export const isOfApplication = (type: TypeKey): boolean => typeof type === 'string' || type >= APPLICATION_TYPE_MIN;

export class Mistakes {
  readonly #seen: Record<string, Set<unknown>> = {};

  constructor(
    private readonly shell: Shell,
    private readonly options: ClientsOptions,
  ) {}

  /** A browser does not get a server's message, because `expose` omits its type. */
  unexposed(type: TypeKey): void {
    if (!isOfApplication(type) || !this.#isFirst('unexposed', type)) return;
    const fix = "if they should, add { message, receiveOnly: true } to the gateway's option expose";
    this.shell.logger.warn(`browsers do not receive messages of type ${JSON.stringify(type)}; ${fix}`);
  }

  /** A browser with a scope does not get a server's broadcast without a tag. */
  untagged(type: TypeKey): void {
    if (!this.#isFirst('untagged', type)) return;
    const problem = `leaves with a scope do not receive broadcasts of type ${JSON.stringify(type)} without a tag`;
    this.shell.logger.warn(`${problem}; pass { tag: 'scope=NAME' }, or if they are for all scopes, ${SHARE_TYPE}`);
  }

  /** A browser does not get `sendToUser`, because another scope may have a user of the same name. */
  userOutsideScope(type: TypeKey, prefix: string): void {
    if (!this.#isFirst('user', type)) return;
    const problem = `a browser with a scope does not receive sendToUser() of type ${JSON.stringify(type)}`;
    const fix = `start its user's name with ${JSON.stringify(prefix)}, or if names are unique in all scopes, ${SHARE_TYPE}`;
    this.shell.logger.warn(`${problem}; ${fix}`);
  }

  /** `authorizeChannel` has granted a channel outside the browser's scope. The browser chose its name. */
  channelOutsideScope(problem: string): void {
    if (this.#isFirst('channel', undefined)) this.shell.logger.warn(`refused a subscription: ${problem}`);
  }

  /** A browser is denied something, probably because of a mistake in `expose` or `authorize`. */
  denied(text: string): void {
    if (this.#isFirst('denied', text)) this.shell.logger.warn(text);
  }

  replacedLate(type: TypeKey): void {
    if (!this.#isFirst('replaced', type)) return;
    const problem = `message.replace() was called after onPublish had ended for type ${JSON.stringify(type)}`;
    this.shell.logger.warn(`${problem}, and has no effect; await the work that calls it`);
  }

  presenceReplacedLate(): void {
    if (!this.#isFirst('replacedState', 'onPresence')) return;
    this.shell.logger.warn('replace() was called after onPresence had returned, and has no effect; call it at once');
  }

  /** This member broadcasts while it has clients, and knows no other member. */
  broadcastAlone({ messageType, payload }: TypedMessage): void {
    const type = readNamed(messageType, payload)?.key ?? '';
    const { exposure } = this.options;
    if (!exposure.mayReceive(type) || !this.#isFirst('broadcast', type)) return;
    // With a handler, it is meant for other replicas of this program.
    if (exposure.admitsLeaves || this.shell.inbox.handles(type) || !this.#isOnlyServer()) return;
    const problem = `a broadcast of type ${JSON.stringify(type)} reached nobody, because clients receive no broadcasts`;
    this.shell.logger.warn(`${problem}; call channels.publish() or channels.sendToUser()`);
  }

  /** A browser publishes at a gateway without `onPublish`. */
  published(type: TypeKey, channel: string): void {
    if (this.#seen.published?.has(type) || !this.#isFirst('published', type)) return;
    const { inbox, logger } = this.shell;
    const { exposure, port } = this.options;
    const exposed = exposure.message(type);
    if (!exposed || exposed.broadcast || exposed.direct || inbox.definitions.wasSent(type)) return;
    if (!inbox.handles(type) || port?.hasServerSubscriber(channel) || !this.#isOnlyServer()) return;
    const problem = `cluster.on() does not receive the messages of type ${JSON.stringify(type)} that browsers publish`;
    logger.warn(`${problem}; use option onPublish, or a subscription from channels.subscribe()`);
  }

  /** A leaf syncs an exposed store. */
  synced(store: unknown): void {
    const { shell } = this;
    const { leaves, stores } = this.options.exposure;
    // Leaves that see each other can share a store without a server.
    if (!this.#isFirst('synced', store) || (leaves !== 'none' && stores.get(store) === 'write')) return;
    const isMissing = () => !shell.closed.aborted && !shell.isOpen(`store "${store}"`) && this.#isOnlyServer();
    if (!isMissing()) return;
    void isolate(async () => {
      await sleep(shell.options.clock, OPEN_MS, { signals: [shell.closed] });
      const name = JSON.stringify(store);
      const fix = `call createStore(cluster, { name: ${name} }) on a server`;
      if (isMissing()) shell.logger.warn(`leaves use the store ${name}, but no server has opened it; ${fix}`);
    });
  }

  #isOnlyServer(): boolean {
    const { shell } = this;
    return shell.options.join.length === 0 && shell.members().every(({ id, via }) => via || id === shell.self.id);
  }

  #isFirst(kind: string, subject: unknown): boolean {
    this.#seen[kind] ??= new Set();
    const seen = this.#seen[kind];
    if (seen.has(subject) || seen.size >= SUBJECTS_MAX) return false;
    seen.add(subject);
    return true;
  }
}
