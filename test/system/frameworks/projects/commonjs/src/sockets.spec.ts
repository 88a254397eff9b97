import { expect, test } from '@jest/globals';
import { defineRequest, RequestError } from 'isogossip';
import { startCluster } from 'isogossip/server';

test('members use real sockets and encryption inside Jest', async () => {
  const options = { bind: '127.0.0.1:0', key: 'ab'.repeat(32) };
  const first = await startCluster(options);
  const second = await startCluster({ ...options, join: first.address });
  try {
    await second.waitFor({ members: 2 });
    const read = defineRequest<string, { bytes: Uint8Array; at: Date }>('read');
    first.handle(read, ({ data }) => {
      if (data === '') throw new RequestError('EMPTY');
      return { bytes: Buffer.from(data), at: new Date(1) };
    });
    const { bytes, at } = await second.request(first.id, read, 'a');
    expect([[...bytes], at.getTime()]).toEqual([[97], 1]);
    await expect(second.request(first.id, read, '')).rejects.toBeInstanceOf(RequestError);
  } finally {
    await Promise.all([first.leave(), second.leave()]);
  }
});
