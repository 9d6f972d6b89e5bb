import { messagePath } from '../model/paths'
import type { HttpClient, Message } from '../model/types'

/** The preview of a web page. All strings must be rendered as text. */
export interface PagePreview {
  readonly id: string
  readonly url: string
  readonly site_name?: string
  readonly title: string
  readonly description?: string
  readonly image?: { readonly type: string; readonly width: number; readonly height: number; readonly data: string }
}

interface Previews {
  readonly previews: readonly PagePreview[]
  /** The copies of the images in a bot's message. */
  readonly images?: readonly PagePreview[]
  readonly pending?: boolean
}

/** The delays between requests while the server is still fetching a page. */
const pollDelaysMs = [400, 800, 1_500, 3_000, 6_000, 12_000, 30_000]
const maxAgeMs = 5 * 60_000

/** The latest response for each message in memory, so that a row has its height when it is rendered again. */
const cache = new WeakMap<Message, Previews & { text: string; expires: number }>()

export function cachedPreviews(message: Message): readonly PagePreview[] {
  const cached = cache.get(message)
  return cached?.previews.filter(({ url }) => message.text.includes(url)) ?? []
}

export function cachedImages(message: Message | undefined): readonly PagePreview[] {
  return (message && cache.get(message)?.images) ?? []
}

/** Loads a message's previews unless they are cached, and calls `onchange` after each response until `signal` aborts. */
export async function loadPreviews(api: HttpClient, message: Message, signal: AbortSignal, onchange: () => void) {
  const { text, channelId, id } = message
  const cached = cache.get(message)
  if (cached?.text === text && cached.expires > Date.now()) return
  const path = `${messagePath(channelId, id)}/previews`
  for (const delay of pollDelaysMs) {
    const { previews, images, pending } = await api.get<Previews>(path, {}, signal)
    if (signal.aborted) return
    cache.set(message, { text, previews, images, expires: pending ? 0 : Date.now() + maxAgeMs })
    onchange()
    if (!pending) return
    await new Promise((resolve) => setTimeout(resolve, delay))
    if (signal.aborted) return
  }
}
