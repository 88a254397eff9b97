// A login with a signed token in a cookie, which every replica accepts, also after a restart.
import { createHash, timingSafeEqual } from 'node:crypto';
import express from 'express';
import { jwtVerify, SignJWT } from 'jose';
import * as z from 'zod';

const env = z.object({ TEAM_PASSWORD: z.string().min(1), SESSION_SECRET: z.string().min(32) }).parse(process.env);
const secret = new TextEncoder().encode(env.SESSION_SECRET);
const Login = z.object({ name: z.string().regex(/^[\p{L}\d]{1,20}$/u), password: z.string() });
const hash = (text: string): Buffer => createHash('sha256').update(text).digest();

/** Whoever knows the team's password may choose any name. Replace this with your own accounts. */
function findUser(form: unknown): string | undefined {
  const { data } = Login.safeParse(form);
  return data && timingSafeEqual(hash(data.password), hash(env.TEAM_PASSWORD)) ? data.name : undefined;
}

/** Returns nothing for a missing, forged or expired token. */
export async function readToken(token = ''): Promise<{ user: string; expiresAt: number } | undefined> {
  const verified = await jwtVerify(token, secret, { algorithms: ['HS256'] }).catch(() => undefined);
  const { sub, exp } = verified?.payload ?? {};
  return sub && exp ? { user: sub, expiresAt: exp * 1000 } : undefined;
}

export const loginRoutes = express
  .Router()
  .post('/', express.json(), async (request, response) => {
    const user = findUser(request.body);
    if (!user) return response.sendStatus(401);
    const token = new SignJWT({ sub: user }).setProtectedHeader({ alg: 'HS256' }).setExpirationTime('8h');
    // Safari drops secure cookies on http://localhost.
    const secure = !request.get('origin')?.startsWith('http:');
    return response.cookie('token', await token.sign(secret), { httpOnly: true, sameSite: 'lax', secure }).end();
  })
  .delete('/', (_request, response) => response.clearCookie('token').end());
