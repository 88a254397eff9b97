import adapter from '@sveltejs/adapter-node';
import { sveltekit } from '@sveltejs/kit/vite';
import { defineConfig, isRunnableDevEnvironment, type Plugin } from 'vite';

const gateway: Plugin = {
  name: 'isogossip',
  configureServer({ httpServer, watcher, environments: { ssr } }) {
    if (!httpServer || !isRunnableDevEnvironment(ssr)) return;
    const attach = async () => (await ssr.runner.import('/src/lib/server/board.ts')).server.attach(httpServer);
    // The delay lets Vite discard edited modules first. By itself, it runs them only at the next page request.
    const load = () => setTimeout(() => httpServer.listening && attach().catch(console.error), 100);
    httpServer.once('listening', load);
    watcher.on('change', (file) => /\.[jt]s$/.test(file) && load());
  },
};

export default defineConfig({ plugins: [sveltekit({ adapter: adapter() }), gateway] });
