// The Bun service.
import { randomInt } from 'node:crypto';
import { startCluster } from 'isogossip/server';
import { roll } from '../messages.ts';

const service = await startCluster({ tags: ['dice'], join: process.env.ISOGOSSIP_JOIN ?? '127.0.0.1:7946' });
service.handle(roll, ({ data }) => `Bun ${process.versions.bun} rolled ${randomInt(data.sides) + 1}`);

for (const signal of ['SIGTERM', 'SIGINT']) process.on(signal, () => service.leave().finally(() => process.exit()));
