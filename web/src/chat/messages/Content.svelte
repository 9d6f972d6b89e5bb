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
  import { lineText } from '../model/body'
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

  /** Matches the line below the header of a Markdown table. */
  const tableRule = /\n(?=.*\|)[ |:-]+$/m

  // Only the renderer shows a date in the reader's time zone.
  const needsRenderer = $derived(
    rich
      ? !!(rich.blocks?.length || rich.attachments?.length || rich.literal || rich.text?.includes('<!date^'))
      : body.some((block) => block.type === 'paragraph' && tableRule.test(lineText(block.content))),
  )

  $effect(() => {
    if (needsRenderer) void load()
  })
</script>

{#if needsRenderer && Renderer}
  <Renderer {rich} {body} {message} />
  <Body body={[]} {edited} />
{:else}
  <Body {body} {edited} />
{/if}
