<script lang="ts" module>
  import type RichMessage from './RichMessage.svelte'

  let Renderer = $state.raw<typeof RichMessage>()

  /** Loads the renderer. If that fails, messages keep their plain text, and the next rich message retries. */
  async function load() {
    const loaded = await import('./RichMessage.svelte').catch(() => undefined)
    if (loaded) Renderer = loaded.default
  }
</script>

<script lang="ts">
  import type { Block, Ephemeral, Message, Rich } from '../model/types'
  import Body from './Body.svelte'

  interface Props {
    body: readonly Block[]
    rich?: Rich
    edited?: number
    /** Makes the controls work if an app wrote the message. */
    message?: Message | Ephemeral
  }

  /** Renders a message's rich content, or `body` if it has none or the renderer has not loaded yet. */
  let { body, rich, edited = 0, message }: Props = $props()

  // Only the renderer shows a date in the reader's time zone.
  const needsRenderer = $derived(
    !!(rich?.blocks?.length || rich?.attachments?.length || rich?.literal || rich?.text?.includes('<!date^')),
  )

  $effect(() => {
    if (needsRenderer) void load()
  })
</script>

{#if rich && needsRenderer && Renderer}
  <Renderer {rich} {message} />
  <Body body={[]} {edited} />
{:else}
  <Body {body} {edited} />
{/if}
