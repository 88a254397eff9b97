import { startServer } from 'isogossip/server';
import type { NextRequest } from 'next/server';
import { findUser } from '@/auth';
import { chat } from '@/realtime';

export async function POST(request: NextRequest) {
  const user = await findUser(request.cookies.get('session')?.value ?? '');
  if (!user) return new Response('please log in', { status: 401 });
  const { channels } = await startServer();
  await channels.publish('lobby', chat, `welcome, ${user}`);
  return new Response(null, { status: 204 });
}
