import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Plugin } from 'vite'

/**
 * Adds the packages in web workers to the license file, because Vite lists only those in the page's bundle. `collect`
 * is a plugin for the workers' builds, and `append` for the page's.
 */
export function workerLicenses(fileName: string): { collect: Plugin; append: Plugin } {
  const folders = new Set<string>()
  return {
    collect: {
      name: 'collect-worker-licenses',
      moduleParsed({ id }) {
        const folder = /^\/.*\/node_modules\/(?:@[^/]+\/)?[^/]+/.exec(id)?.[0]
        if (folder) folders.add(folder)
      },
    },
    append: {
      name: 'append-worker-licenses',
      generateBundle: {
        order: 'post',
        handler(_, bundle) {
          const file = bundle[fileName]
          if (file?.type === 'asset') file.source = String(file.source) + [...folders].sort().map(section).join('')
        },
      },
    },
  }
}

function section(folder: string): string {
  const read = (file: string) => readFileSync(join(folder, file), 'utf8').trim()
  const { name, version, license } = JSON.parse(read('package.json')) as Record<string, string>
  const file = readdirSync(folder).find((entry) => /^licen[cs]e/i.test(entry))
  return `\n## ${name} - ${version} (${license})\n\n${file ? read(file) : ''}\n`
}
