/**
 * The entry of `dist/isogossip.complete.js`, for pages without a bundler. It has the exports of `isogossip/browser`,
 * and channels, stores, streams and the plug-ins for browsers. It is not an import path, because a bundler should take
 * only the parts that a page needs.
 */
export { clientStreams } from '../src/client/index.browser.js';
export { json } from '../src/codec/json.js';
export { deflate } from '../src/compressor/deflate.js';
export * from '../src/isogossip.browser.js';
export { createChannels } from '../src/modules/channel/index.browser.js';
export { indexedDbStorage } from '../src/modules/store/indexed-db.js';
export { createStore } from '../src/modules/store/store.js';
export { createStreams } from '../src/modules/streams/index.js';
export { sharedTabs } from '../src/transport/tabs/shared-tabs.js';
