/** Keeps errors that the owner of a transport throws out of Node's socket listeners and timers. */
import { errorMessage } from '../../base/errors.js';
import type { TransportHost } from '../transport.js';

/** Wraps a host so that its callbacks log an error instead of throwing it. */
export function guardHost(host: TransportHost): TransportHost {
  const guard =
    <A, B, Result>(name: string, call: (a: A, b: B) => Result) =>
    (a: A, b?: B): Result | undefined => {
      try {
        return call(a, b as B);
      } catch (error) {
        host.logger.error(`the transport's ${name} callback failed`, { reason: errorMessage(error) });
        return undefined;
      }
    };
  return {
    logger: host.logger,
    limits: host.limits,
    receive: guard('receive', host.receive.bind(host)),
    disconnected: guard('disconnected', host.disconnected.bind(host)),
    moved: guard('moved', (address: string) => host.moved?.(address)),
    isAlive: (address) => guard('isAlive', () => host.isAlive?.(address))(undefined) === true,
    count: guard('count', host.count.bind(host)),
  };
}
