// The Deno service.
import process from 'node:process';
import { startCluster } from 'isogossip/server';
import { greet } from '../messages.ts';

const service = await startCluster({ tags: ['greeter'], join: process.env.ISOGOSSIP_JOIN ?? '127.0.0.1:7946' });
service.handle(greet, ({ from }) => `Hello ${from.user}, from Deno ${process.versions.deno}`);

for (const signal of ['SIGTERM', 'SIGINT']) process.on(signal, () => service.leave().finally(() => process.exit()));
