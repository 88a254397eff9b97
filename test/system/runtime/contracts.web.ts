/** The entry for browsers and workerd. A page calls `runOnPage`, and workerd uses the other exports. */
export { Contracts, worker as default } from './durable-object.js';
export { runOnPage } from './page.js';
