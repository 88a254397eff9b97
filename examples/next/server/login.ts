/** A login with a signed token in a cookie. Every replica accepts it, also while the database is down. */
import { createHash, timingSafeEqual } from 'node:crypto';
import { jwtVerify, SignJWT } from 'jose';
import * as z from 'zod';

export const LOGIN_S = 8 * 3600;

export interface Login {
  user: string;
  session: { name: string };
  expiresAt: number;
}

const Secrets = z.object({ TEAM_PASSWORD: z.string().min(16), SESSION_SECRET: z.string().min(32) });
/** Throws if one is missing or too short. It is a function, so that the build needs no secrets. */
export const readSecrets = (): z.infer<typeof Secrets> => Secrets.parse(process.env);

const signingKey = (): Uint8Array => new TextEncoder().encode(readSecrets().SESSION_SECRET);
const hash = (text: string): Buffer => createHash('sha256').update(text).digest();

/** Returns a token. Whoever knows the team's password may choose any name, so replace this with your own accounts. */
export async function logIn(name: string, password: string): Promise<string | undefined> {
  if (!/^[\p{L}\d]{1,20}$/u.test(name)) return undefined;
  if (!timingSafeEqual(hash(password), hash(readSecrets().TEAM_PASSWORD))) return undefined;
  const token = new SignJWT({ sub: name.toLowerCase(), name }).setProtectedHeader({ alg: 'HS256' });
  return token.setExpirationTime(`${LOGIN_S}s`).sign(signingKey());
}

/** Returns nothing for a missing, forged or expired token. */
export async function findLogin(token = ''): Promise<Login | undefined> {
  const verified = await jwtVerify(token, signingKey(), { algorithms: ['HS256'] }).catch(() => undefined);
  const { sub, name, exp } = verified?.payload ?? {};
  return sub && exp && typeof name === 'string' ? { user: sub, session: { name }, expiresAt: exp * 1000 } : undefined;
}
