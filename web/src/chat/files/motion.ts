import { MediaQuery } from 'svelte/reactivity'
import type { StoredFile } from '../model/file-types'

/** Larger animations play only in the viewer. */
const playBytesMax = 5_000_000
const playPixelsMax = 2_000_000

export const reducedMotion = new MediaQuery('prefers-reduced-motion: reduce')

export const mayBeAnimated = ({ type }: StoredFile) => type === 'image/gif' || type === 'image/webp'

/** Reports whether a message shows an image's original, so that it plays if it is animated. */
export function playsInline(file: StoredFile): boolean {
  const { size, width = 0, height = 0 } = file
  return mayBeAnimated(file) && !reducedMotion.current && size <= playBytesMax && width * height <= playPixelsMax
}
