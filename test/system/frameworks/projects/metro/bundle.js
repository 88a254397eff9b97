// Bundles app.js with the main fields and conditions of React Native, and prints the modules.
import { writeFileSync } from 'node:fs';
import Metro from 'metro';

const root = process.cwd();
writeFileSync('later.js', '');
const config = await Metro.loadConfig(
  { cwd: root },
  {
    projectRoot: root,
    maxWorkers: 1,
    cacheStores: [],
    reporter: { update() {} },
    resolver: {
      useWatchman: false,
      resolverMainFields: ['react-native', 'browser', 'main'],
      unstable_conditionNames: ['react-native'],
    },
    transformer: { asyncRequireModulePath: `${root}/later.js` },
  },
);
const graph = await Metro.buildGraph(config, { entries: [`${root}/app.js`], platform: 'android', dev: true });
console.log([...graph.dependencies.keys()].join('\n'));
