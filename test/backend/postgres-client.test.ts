import type { ClientConfig } from 'pg';
import { expect, test } from 'vitest';
import { connectClient, type PostgresDriver } from '../../src/backend/postgres-client.node.js';
import { readServerUrl } from '../../src/backend/url.node.js';

test('TLS gets the host, which older drivers do not pass on', async () => {
  const configs: ClientConfig[] = [];
  class Client {
    constructor(config: ClientConfig) {
      configs.push(config);
    }
    on() {}
    connect() {}
  }
  const url = readServerUrl('postgres://127.0.0.1/shop?sslmode=verify-full', 'the URL', 'postgres');
  await connectClient({ Client } as unknown as PostgresDriver, url, new AbortController().signal, () => {});
  expect(configs).toMatchObject([{ ssl: { host: '127.0.0.1', rejectUnauthorized: true } }]);
});
