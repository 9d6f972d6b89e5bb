import { File, FileArchive, FileHeadphone, FileImage, FilePlay, FileText, type IconNode } from 'lucide'
import { language } from '../../ui/language.svelte'
import type { StoredFile } from '../model/file-types'
import { imageTypes } from '../model/files'

const units = ['byte', 'kilobyte', 'megabyte', 'gigabyte', 'terabyte']
/** An image without a thumbnail is displayed only up to this size. */
const inlineBytesMax = 5_000_000

export function formatSize(bytes: number): string {
  const power = Math.min(units.length - 1, Math.floor(Math.log10(Math.max(1, bytes)) / 3))
  const value = bytes / 1000 ** power
  const unitDisplay = power === 0 ? 'long' : 'short'
  const maximumFractionDigits = value < 10 ? 1 : 0
  return value.toLocaleString(language.tag, { style: 'unit', unit: units[power], unitDisplay, maximumFractionDigits })
}

/** Returns a file's extension and size, such as `PDF · 1.2 MB`. */
export function describe({ name, size }: Pick<StoredFile, 'name' | 'size'>): string {
  const extension = /.\.([a-z\d]{1,5})$/i.exec(name)?.[1]?.toUpperCase()
  return [extension, formatSize(size)].filter(Boolean).join(' · ')
}

/** Reports whether the viewer opens a file as an image. */
export function isImage({ type, width, height, thumbnail, size }: StoredFile): boolean {
  return !!width && !!height && (!!thumbnail || (imageTypes.includes(type) && size <= inlineBytesMax))
}

/**
 * Reports whether a message shows a file as an image rather than as a card. A thumbnail proves that the image is
 * intact. The browser cannot tell: it loads a truncated file without an error, and leaves the missing part empty.
 */
export function showsInline(file: StoredFile): boolean {
  return isImage(file) && !!file.thumbnail
}

/** Returns what a message shows above the card of a file that is not displayed as an image. */
export function previewOf({ name, type, size }: StoredFile): 'player' | 'text' | 'image' | undefined {
  if (size === 0) return undefined
  if (type.startsWith('text/')) return 'text'
  // The server recognizes an MP3 file only if it has tags.
  if (/^(audio|video)\/|\/ogg$/.test(type) || /\.(mp3|aac)$/i.test(name)) return 'player'
  return /^image\/(avif|heic)$/.test(type) && size <= inlineBytesMax ? 'image' : undefined
}

export function iconOf(type = ''): IconNode {
  if (type.startsWith('image/')) return FileImage
  if (type.startsWith('video/')) return FilePlay
  if (type.startsWith('audio/')) return FileHeadphone
  if (/^text\/|pdf|json/.test(type)) return FileText
  return /zip|tar|rar|7z|zstd/.test(type) ? FileArchive : File
}
