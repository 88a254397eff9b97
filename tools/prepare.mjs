/**
 * npm's script `prepare`: builds `dist/` when another project installs this repository by a git URL or from its folder. npm runs it after
 * `npm ci` in a clone too, where `npm start` and `npm test` build anyway: there it does nothing.
 */
if (process.env.INIT_CWD !== process.cwd()) await import('../build.mjs');
