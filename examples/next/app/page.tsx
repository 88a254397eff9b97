import { cookies } from 'next/headers';
import { redirect } from 'next/navigation';
import type { ReactElement } from 'react';
import { findLogin } from '@/server/login';
import { Room } from './room';

export default async function Page(): Promise<ReactElement> {
  if (!(await findLogin((await cookies()).get('session')?.value))) redirect('/login');
  return <Room />;
}
