// Whoever knows the team's password may choose any name, and enter any room. Replace this with your own accounts.
import * as z from 'zod';

const Login = z.object({ name: z.string().regex(/^[\p{L}\d]{1,20}$/u), password: z.string() });
const hash = (text: string) => crypto.subtle.digest('SHA-256', new TextEncoder().encode(text));

/** Returns the user's name, or nothing for a wrong login. */
export async function findUser(request: Request, env: Env): Promise<string | undefined> {
  if (!env.TEAM_PASSWORD) throw new Error('TEAM_PASSWORD is not set');
  const { data } = Login.safeParse(await request.json().catch(() => undefined));
  if (!data) return undefined;
  return crypto.subtle.timingSafeEqual(await hash(data.password), await hash(env.TEAM_PASSWORD))
    ? data.name
    : undefined;
}
