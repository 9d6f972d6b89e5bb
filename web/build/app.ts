import { svelte } from '@sveltejs/vite-plugin-svelte'
import { fileURLToPath } from 'node:url'
import { defineConfig, type UserConfig } from 'vite'
import { precache } from './precache.ts'
import { workerLicenses } from './worker-licenses.ts'

const path = (relative: string) => fileURLToPath(new URL(relative, import.meta.url))
const licenseFile = 'licenses.md'

/** Returns the Vite config that builds src/NAME/index.html into dist/NAME. `scripts` lists additional entry points. */
export function app(name: 'chat' | 'console', port: number, extra: UserConfig = {}, scripts: string[] = []) {
  const licenses = workerLicenses(licenseFile)
  return defineConfig({
    root: path(`../src/${name}`),
    publicDir: path(`../src/${name}/public`),
    // Edges and control nodes serve the clients at the root path.
    base: '/',
    plugins: [svelte({ configFile: path('../svelte.config.js') }), licenses.append, name === 'chat' && precache()],
    worker: { format: 'es', plugins: () => [licenses.collect] },
    build: {
      outDir: path(`../dist/${name}`),
      emptyOutDir: true,
      target: ['chrome125', 'firefox128', 'safari17.5'],
      // Do not inline assets: the Content Security Policy allows `data:` URLs only for images.
      assetsInlineLimit: 0,
      license: { fileName: licenseFile },
      reportCompressedSize: false,
      rolldownOptions: {
        input: [path(`../src/${name}/index.html`), ...scripts.map((s) => path(`../src/${name}/${s}.ts`))],
        // Additional entry points need stable names, because browsers identify a service worker by its URL.
        output: { entryFileNames: (chunk) => (scripts.includes(chunk.name) ? '[name].js' : 'assets/[name]-[hash].js') },
      },
    },
    server: { host: '127.0.0.1', port, strictPort: true },
    ...extra,
  })
}
