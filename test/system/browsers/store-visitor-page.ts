/** A page whose clock is off by `errorMs`. The test runs the guide's recipe with its globals. */
import { createCluster } from 'isogossip';
import { createStore } from 'isogossip/store';
import { indexedDbStorage } from 'isogossip/store/indexed-db';
import { webSocketTransport } from 'isogossip/transport/websocket';

const query = new URLSearchParams(location.search);
const { now } = Date;
const visitor = { errorMs: Number(query.get('errorMs')) };
Date.now = () => now() + visitor.errorMs;
const cluster = await createCluster({ transport: webSocketTransport({ gateways: query.getAll('gateway') }) });
Object.assign(globalThis, { cluster, createStore, indexedDbStorage, visitor });
