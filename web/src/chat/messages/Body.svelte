<script lang="ts">
  import { Check, Copy } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import type { Block, Mark } from '../model/types'
  import { t } from '../t'
  import { formatFull } from '../time'
  import Body from './Body.svelte' // oxlint-disable-line import/no-cycle -- renders itself recursively
  import Line from './Line.svelte'

  interface Props {
    body: readonly Block[]
    /** The time of the last edit, which adds a label after the text. */
    edited?: number
    /** False if the body is only a part of a message, where emoji keep their size. */
    enlarge?: boolean
  }

  let { body, edited = 0, enlarge = true }: Props = $props()

  let copied = $state(-1)

  async function copy(text: string, at: number) {
    await navigator.clipboard.writeText(text)
    copied = at
    setTimeout(() => (copied = -1), 1500)
  }

  /** Splits a code block's text at the boundaries of search matches. */
  function cut(text: string, marks: readonly Mark[] = []) {
    const parts: { text: string; hit: boolean }[] = []
    let at = 0
    for (const { start, end } of marks) {
      parts.push({ text: text.slice(at, start), hit: false }, { text: text.slice(start, end), hit: true })
      at = end
    }
    return [...parts, { text: text.slice(at), hit: false }].filter((part) => part.text)
  }

  /** A message that contains only a few emoji is shown in a larger size. */
  const large = $derived.by(() => {
    const only = body.length === 1 && body[0]?.type === 'paragraph' ? body[0].content : []
    const emoji = only.filter(
      (part) => part.type === 'emoji' || (part.type === 'text' && /^(?:\p{RGI_Emoji}|\s)+$/v.test(part.text)),
    )
    return enlarge && only.length > 0 && only.length <= 5 && emoji.length === only.length
  })
</script>

{#snippet label()}<small title={formatFull(edited)}>{t.edited}</small>{/snippet}

{#each body as block, i (i)}
  {#if block.type === 'paragraph'}
    <!-- prettier-ignore -->
    <p dir="auto" class={{ large }}>{#if edited && i === body.length - 1}<span><Line content={block.content} /></span>&nbsp;{@render label()}{:else}<Line content={block.content} />{/if}</p>
  {:else if block.type === 'quote'}
    <blockquote dir="auto"><Body body={block.content} /></blockquote>
  {:else}
    <div class="code">
      <!-- Focusable so that keyboard users can scroll long lines. -->
      <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
      <pre dir="ltr" tabindex="0" aria-label={t.code}><code
          >{#each cut(block.text, block.marks) as part, n (n)}{#if part.hit}<mark>{part.text}</mark
              >{:else}{part.text}{/if}{/each}</code
        ></pre>
      <div class="copy">
        <Button
          kind="plain"
          small
          icon={copied === i ? Check : Copy}
          label={copied === i ? t.copied : t.copyCode}
          onclick={() => copy(block.text, i)}
        />
      </div>
    </div>
  {/if}
{/each}
{#if edited && body.at(-1)?.type !== 'paragraph'}<div>{@render label()}</div>{/if}

<style>
  small {
    color: var(--quiet);
    font-size: var(--tiny);
    unicode-bidi: isolate;
    user-select: none;
  }

  p {
    /* Each line takes its direction from its own text. */
    unicode-bidi: plaintext;
    white-space: pre-wrap;
    overflow-wrap: anywhere;
  }

  p.large {
    font-size: 1.75rem;
    line-height: 1.35;
  }

  blockquote {
    margin: var(--s1) 0;
    padding-inline-start: var(--s3);
    border-inline-start: 4px solid var(--line);
    color: var(--quiet);
  }

  .code {
    position: relative;
    max-width: 100%;
    margin: var(--s1) 0;
  }

  pre {
    max-height: 32rem;
    margin: 0;
    padding: var(--s2) var(--s3);
    border: 1px solid var(--line);
    border-radius: var(--round);
    background: var(--side);
    line-height: 1.5;
    overflow: auto;
    tab-size: 4;
  }

  .copy {
    position: absolute;
    inset: 3px 3px auto auto;
    border-radius: var(--round);
    background: var(--side);
    opacity: 0;
  }

  .code:hover .copy,
  .copy:focus-within {
    opacity: 1;
  }

  mark {
    border-radius: 3px;
    background: var(--found);
    color: var(--on-found);
  }
</style>
