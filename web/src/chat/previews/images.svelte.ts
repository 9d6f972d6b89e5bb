import { getContext, setContext, untrack } from 'svelte'
import type { StoredFile } from '../model/file-types'
import { safeHref } from '../model/mrkdwn'
import type { Message } from '../model/types'
import { getNavigation } from '../navigation.svelte'
import { cachedImages, loadPreviews, type PagePreview } from './pages'

/** The images of one message. */
interface Images {
  /** Starts to load the server's copies. Call it when an image enters the viewport. */
  request(): void
  copyOf(href: string): PagePreview['image']
  /** Returns the attachment with this ID, if the message has one. */
  file(id: string): StoredFile | undefined
}

const key = Symbol()

/** Gives the images below the calling component their copies. Without a stored message, they stay links. */
export function provideImages(source: () => Message | undefined): void {
  const nav = getNavigation()
  let requested = $state(false)
  let copies = $derived(cachedImages(source()))

  $effect(() => {
    const [message, workspace] = [source(), nav.workspace]
    if (!requested || !message?.text || workspace?.status !== 'online') return undefined
    const abort = new AbortController()
    const show = () => (copies = cachedImages(message))
    // The message's link previews may have filled the cache already. Without a response, the links remain.
    untrack(() => loadPreviews(workspace.api, message, abort.signal, show)).then(show, () => undefined)
    return () => abort.abort()
  })

  setContext<Images>(key, {
    request: () => (requested = true),
    copyOf: (href) => copies.find(({ url }) => safeHref(url) === href)?.image,
    file: (id) => source()?.files.find((file) => file.id === id),
  })
}

export const getImages = () => getContext<Images | undefined>(key)
