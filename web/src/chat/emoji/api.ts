import type { CustomEmojiTable } from '../model/emoji-types'
import { emojiPath, filePath } from '../model/paths'
import { ApiError, toApiError } from '../model/problem'
import type { HttpClient } from '../model/types'
import { s } from './strings'

/** The server's limit on an image. */
export const imageBytesMax = 256 * 1024
const uploadTimeoutMs = 2 * 60_000

/** Returns the emoji name that a file's name suggests. */
export function nameOf(fileName: string): string {
  return fileName
    .replace(/\.[^.]*$/, '')
    .replaceAll(' ', '_')
    .toLowerCase()
}

const pathOf = (name: string) => `${emojiPath}/${encodeURIComponent(name.trim())}`

/** Changes a workspace's custom emoji. The caller refreshes the table afterwards. */
export class EmojiApi {
  constructor(
    readonly http: Pick<HttpClient, 'call'>,
    readonly table: Pick<CustomEmojiTable, 'upload'>,
  ) {}

  async add(name: string, image: File): Promise<void> {
    if (image.size > imageBytesMax) throw new ApiError('too_large', s.tooLarge)
    const { id } = await this.table.upload(image, AbortSignal.timeout(uploadTimeoutMs))
    try {
      await this.http.call('PUT', pathOf(name), { body: { file_id: id } })
    } catch (err) {
      // The server refuses this if the emoji was added after all.
      void this.http.call('DELETE', filePath(id)).catch(() => undefined)
      throw err
    }
  }

  async alias(name: string, target: string): Promise<void> {
    await this.http.call('PUT', pathOf(name), { body: { alias_for: target.trim() } })
  }

  async delete(name: string): Promise<void> {
    await this.http.call('DELETE', pathOf(name)).catch((err) => {
      if (toApiError(err).kind !== 'not_found') throw err
    })
  }
}
