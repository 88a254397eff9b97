import { defineConfig } from 'vite';

const target = 'http://127.0.0.1:3000';

export default defineConfig({
  server: {
    proxy: {
      '/gossip': { target, ws: true },
      '/session': { target }, // the login routes
    },
  },
});
