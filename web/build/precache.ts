import { readdirSync } from 'node:fs'
import type { Plugin } from 'vite'

/**
 * Writes precache.json, the files that the service worker caches with the page: the public files, the initial
 * download, the translations and everything that preload.ts imports.
 */
export function precache(): Plugin {
  return {
    name: 'precache',
    generateBundle: {
      order: 'post',
      handler(_, bundle) {
        const { root, publicDir } = this.environment.config
        const files = new Set(readdirSync(publicDir))
        const add = (name: string) => {
          const chunk = bundle[name]
          if (!chunk || files.has(name)) return
          files.add(name)
          if (chunk.type === 'chunk') [...chunk.imports, ...(chunk.viteMetadata?.importedCss ?? [])].forEach(add)
        }
        const views = this.getModuleInfo(`${root}/views.ts`)?.dynamicallyImportedIds
        for (const chunk of Object.values(bundle)) {
          if (chunk.type !== 'chunk') continue
          const contains = (path: RegExp) => chunk.moduleIds.some((id) => path.test(id))
          if (contains(/\/src\/(chat\/(main|preload)|ui\/strings\/\w+)\.ts$/)) add(chunk.fileName)
          // preload.ts loads the views through views.ts, which is part of a chunk with many other dynamic imports.
          if (chunk.moduleIds.some((id) => views?.includes(id))) add(chunk.fileName)
          if (contains(/\/src\/chat\/preload\.ts$/)) chunk.dynamicImports.forEach(add)
        }
        const source = JSON.stringify([...files].sort().map((name) => `/${name}`))
        this.emitFile({ type: 'asset', fileName: 'precache.json', source })
      },
    },
  }
}
