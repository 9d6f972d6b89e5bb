import { toast, toastOnError } from '../../ui/toasts.svelte'
import type { StoredFile } from '../model/file-types'
import type { Files } from '../model/types'
import { t } from '../t'

/** How long the browser has to start reading a downloaded blob. */
const blobLifetimeMs = 60_000

/** Saves a file to the user's device. */
export function download(files: Files, file: StoredFile): void {
  toastOnError(start(files, file))
}

async function start(files: Files, file: StoredFile): Promise<void> {
  // Prefer a link, because the browser then streams the file to disk, shows its progress and can resume it.
  const link = files.url(file.id, 'content') || (await files.recoveredUrl(file.id))
  if (link) return save(`${link}&download=1`, file.name)
  toast(t.downloading(file.name))
  const url = URL.createObjectURL(await files.download(file.id))
  save(url, file.name)
  setTimeout(() => URL.revokeObjectURL(url), blobLifetimeMs)
}

function save(href: string, name: string): void {
  Object.assign(document.createElement('a'), { href, download: name }).click()
}
