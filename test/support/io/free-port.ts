/** Reserved loopback ports, shared with the runtime tools. */
export { freePort } from '../../../tools/free-port.mjs';
