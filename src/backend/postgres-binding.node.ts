/** Enforces `channel_binding=require`. `pg` binds only if the server offers it, and otherwise logs in as it is asked to. */
import type { Client } from 'pg';
import type { Fix } from './adapter.node.js';

/** The server's messages in a SCRAM login. `pg` checks the server's proof in the third. */
const STEPS = [
  'authenticationSASL',
  'authenticationSASLContinue',
  'authenticationSASLFinal',
  'authenticationOk',
  'readyForQuery',
];

/** @internal */
export const BINDING_FIX: Fix = [
  /requires channel binding/,
  'Use a server with TLS and scram-sha-256 in its pg_hba.conf, or remove channel_binding=require and change sslmode to verify-full',
];

/** @internal */
export const CANNOT_BIND =
  'channel_binding=require is ignored, because the installed pg cannot bind. Install pg 8.14 or newer';

/**
 * @internal Makes `client.connect()` reject unless the login is a complete SCRAM-SHA-256-PLUS exchange. The driver never
 * sees a request for another login, so it cannot respond with the password.
 * @returns `false`, and changes nothing, if this version of `pg` cannot bind.
 */
export function requireBinding(client: Client, usesTls: boolean): boolean {
  if (!(client as { enableChannelBinding?: boolean }).enableChannelBinding) return false;
  const { connection } = client;
  const emit = connection.emit.bind(connection);
  let step = 0;
  let isRefused = false;
  connection.emit = (event: string | symbol, ...args: unknown[]): boolean => {
    const isLogin = String(event).startsWith('authentication') || (event === 'readyForQuery' && step < STEPS.length);
    if (!isLogin) return emit(event, ...args);
    const { mechanisms } = args[0] as { mechanisms?: string[] };
    isRefused ||= !usesTls || event !== STEPS[step] || (step === 0 && !mechanisms?.includes('SCRAM-SHA-256-PLUS'));
    if (!isRefused) {
      step++;
      return emit(event, ...args);
    }
    const cause = usesTls ? 'the server does not log in with SCRAM-SHA-256-PLUS' : 'the connection has no TLS';
    return emit('error', new Error(`the URL requires channel binding, but ${cause}`));
  };
  return true;
}
