/**
 * A browser build in one file, with its dependencies, for pages without a bundler. Load it from a
 * CDN or any static server with `<script type="module">`.
 */
export * from './index.browser.js';
export type { WebSocketTransport, WebSocketTransportOptions } from './transport/websocket/options.js';
export { webSocketTransport } from './transport/websocket/websocket.browser.js';
