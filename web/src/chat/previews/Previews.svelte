<script lang="ts">
  import { untrack } from 'svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import { watchVisibility } from '../../ui/visibility'
  import type { Message, Workspace } from '../model/types'
  import LinkedMessage from './LinkedMessage.svelte'
  import { linksOf, splitCards } from './links'
  import PageCard from './PageCard.svelte'
  import { cachedPreviews, loadPreviews } from './pages'

  interface Props {
    workspace: Workspace
    message: Message
    /** Shows the quoted message, which belongs above the text, in place of all other previews. */
    above: boolean
  }

  /** Shows the previews of a message's links. It loads them while the message is in the viewport. */
  let { workspace, message, above }: Props = $props()

  const links = $derived(linksOf(message, workspace))
  const hasWebLinks = $derived(links.web && !above && message.state === 'sent')
  const { quoted } = $derived(splitCards(message, workspace))
  const text = $derived(message.text)
  let pages = $derived(above ? [] : cachedPreviews(message))
  let visible = $state(false)
  let box = $state<HTMLElement>()

  const observe = (element: Element) => watchVisibility(element.closest('article') ?? element, (now) => (visible = now))

  $effect(() => {
    if (!visible || !hasWebLinks || !text || workspace.status !== 'online') return
    const abort = new AbortController()
    const show = () => (pages = cachedPreviews(message))
    // Without a response, the message shows only its links.
    untrack(() => loadPreviews(workspace.api, message, abort.signal, show)).catch(() => undefined)
    return () => abort.abort()
  })

  const isKept = ({ id }: { id: string }) => !message.removedPreviews.includes(id)

  function remover(id: string) {
    if (!message.canEdit) return undefined
    return () => {
      box?.closest('article')?.focus({ preventScroll: true })
      toastOnError(message.removePreview(id))
    }
  }
</script>

<div bind:this={box} {@attach observe}>
  {#each links.messages.filter((link) => isKept(link) && (link.id === quoted) === above) as link (link.id)}
    <LinkedMessage {workspace} {link} {visible} onremove={remover(link.id)} />
  {/each}
  {#each pages.filter(isKept) as preview (preview.url)}<PageCard {preview} onremove={remover(preview.id)} />{/each}
</div>
