import { toast, toastOnError } from '../../ui/toasts.svelte'
import type { Files, StoredFile } from '../model/file-types'
import { t } from '../t'

/** How long the browser has to start reading a downloaded blob. */
const blobLifetimeMs = 60_000

/** Saves a file to the user's device. */
export function download(files: Files, file: StoredFile): void {
  const url = files.url(file.id, 'content')
  // The browser streams a link to disk, shows its progress and can resume it.
  if (url) return save(`${url}&download=1`, file.name)
  toast(t.downloading(file.name))
  toastOnError(
    files.download(file.id).then((blob) => {
      const url = URL.createObjectURL(blob)
      save(url, file.name)
      setTimeout(() => URL.revokeObjectURL(url), blobLifetimeMs)
    }),
  )
}

function save(href: string, name: string): void {
  Object.assign(document.createElement('a'), { href, download: name }).click()
}
