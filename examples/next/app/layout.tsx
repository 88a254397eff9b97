import type { Metadata } from 'next';
import type { PropsWithChildren, ReactElement } from 'react';
import './style.css';

export const metadata: Metadata = { title: 'Team room', icons: 'data:,' };

export default function Layout({ children }: PropsWithChildren): ReactElement {
  return (
    <html lang="en">
      <body>{children}</body>
    </html>
  );
}
