/** The default resolver. It is imported statically: a dynamic import needs a file descriptor. */
export { systemResolver as lateResolver } from './resolver.js';
