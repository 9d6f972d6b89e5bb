import { app } from './build/app.ts'

// `EDGE=http://127.0.0.1:7001 npm run dev` starts the dev server and proxies API requests to that edge.
const edge = process.env.EDGE

export default app(
  'chat',
  5173,
  {
    server: {
      host: '127.0.0.1',
      port: 5173,
      proxy: edge
        ? { '/api': { target: edge, changeOrigin: true }, '/connect': { target: edge, changeOrigin: true, ws: true } }
        : undefined,
    },
  },
  ['worker'],
)
