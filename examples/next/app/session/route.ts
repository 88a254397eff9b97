/** Logs in and out. Unlike a server action, a route keeps its address in the next build, so open tabs can still call it. */
import { cookies } from 'next/headers';
import { LOGIN_S, logIn } from '@/server/login';

const FORM_BYTES_MAX = 2048;

const seeOther = (location: string): Response => new Response(null, { status: 303, headers: { location } });

export async function POST(request: Request): Promise<Response> {
  const origin = URL.parse(request.headers.get('origin') ?? '');
  if (!origin || origin.host !== request.headers.get('host')) return new Response(null, { status: 403 });
  const bytes = Number(request.headers.get('content-length') ?? Infinity);
  if (bytes > FORM_BYTES_MAX) return new Response(null, { status: 413 });

  const form = new URLSearchParams(await request.text());
  const token = await logIn(form.get('name') ?? '', form.get('password') ?? '');
  if (!token) return seeOther('/login#wrong');
  const secure = origin.protocol === 'https:';
  (await cookies()).set('session', token, { httpOnly: true, sameSite: 'lax', secure, maxAge: LOGIN_S });
  return seeOther('/');
}

export async function DELETE(): Promise<Response> {
  (await cookies()).delete('session');
  return new Response(null, { status: 204 });
}
