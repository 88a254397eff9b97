/** The user of this tab, and its connection. */
import { connect } from 'isogossip/client';

/** STAND-IN for your login. With a session cookie, the client needs no ticket. */
export const me = new URLSearchParams(location.search).get('user') ?? '';
export const client = connect({ gateways: '/gossip', ticket: me });
