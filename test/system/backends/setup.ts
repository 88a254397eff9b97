/** Before the backend tests: installs the servers that are missing. */
import { install } from '../../../tools/runtimes/apt.mjs';
import { postgresPrograms } from '../../support/io/databases.js';

export default function setup(): void {
  process.env.PATH += `:/usr/sbin:${postgresPrograms()}`;
  if (!install({ initdb: 'postgresql', 'redis-server': 'redis-server', pgbouncer: 'pgbouncer' })) {
    throw new Error('the backend tests need Postgres, Redis and PgBouncer');
  }
}
