/**
 * npm's script `prepare`: builds `dist/` when another project installs this repository by a git URL or from its folder. npm runs it after
 * `npm ci` in a clone too, where `npm start` and `npm test` build anyway: there it does nothing.
 *
 * npm warns when it installs a tarball that has this script. So `prepack` removes it from package.json, and `postpack` puts it back.
 */
if (process.env.INIT_CWD !== process.cwd()) await import('../build.mjs');
