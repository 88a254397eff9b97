/** Opens one connection with `pg`, and negotiates TLS as libpq does. `pg` itself treats `prefer` as `verify-full`. */
import type { Client, ClientConfig } from 'pg';
import { errorMessage } from '../base/errors.js';
import { codeOf } from './adapter.node.js';
import { CANNOT_BIND, requireBinding } from './postgres-binding.node.js';
import type { ServerUrl } from './url.node.js';

/** @internal The part of `pg` that is used. */
export interface PostgresDriver {
  readonly Client: new (config: ClientConfig) => Client;
}

const NO_TLS = /does not support SSL/;
/** The server, its `pg_hba.conf` or a pooler may accept the other choice of TLS. */
const OTHER_CHOICE = /^(28000|ERR_SSL|EPROTO)|\b(SSL|TLS)\b/;

/** @internal Rejects with the driver's error. `lost` is called only after success, and not after `signal` aborts. */
export async function connectClient(
  driver: PostgresDriver,
  url: ServerUrl,
  signal: AbortSignal,
  lost: (error: unknown) => void,
  warn?: (text: string) => void,
): Promise<Client> {
  const mustBind = url.parameters.get('channel_binding')?.toLowerCase() === 'require';
  const create = (usesTls: boolean, binds: boolean): Client => {
    const client = new driver.Client({
      host: url.host,
      port: url.port,
      user: url.user,
      password: url.password || undefined,
      database: url.database,
      // Without `host`, older versions of `pg` check the certificate of an IP address against `localhost`.
      ssl: usesTls && { ...url.tls(binds), host: url.host },
      options: url.parameters.get('options')?.replaceAll('+', ' '),
      application_name: url.parameters.get('application_name') ?? 'isogossip',
      enableChannelBinding: binds,
    });
    if (!binds || requireBinding(client, usesTls)) return client;
    warn?.(CANNOT_BIND);
    return create(usesTls, false);
  };
  const attempt = async (usesTls: boolean): Promise<Client> => {
    signal.throwIfAborted();
    const client = create(usesTls, mustBind);
    let isOpen = false;
    const close = () => {
      signal.removeEventListener('abort', close);
      // `end` sends the goodbye that keeps the server's log quiet, but would wait for a silent server.
      if (isOpen) client.end().catch(() => {});
      isOpen = false;
      client.connection.stream.destroy();
    };
    signal.addEventListener('abort', close);
    client.on('error', (error) => isOpen && lost(error));
    try {
      await client.connect();
      signal.throwIfAborted();
    } catch (error) {
      close();
      throw error;
    }
    isOpen = true;
    return client;
  };

  const startsWithTls = url.sslmode !== 'disable' && url.sslmode !== 'allow';
  try {
    return await attempt(startsWithTls);
  } catch (first) {
    const mayChoose = url.sslmode === 'prefer' || url.sslmode === 'allow';
    if (!mayChoose || !OTHER_CHOICE.test(`${codeOf(first)} ${errorMessage(first)}`)) throw first;
    return attempt(!startsWithTls).catch((second) => {
      const saysLess = NO_TLS.test(errorMessage(second)) || (codeOf(first) === '28000' && codeOf(second) === '28000');
      throw saysLess ? first : second;
    });
  }
}
