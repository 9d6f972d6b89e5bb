<script lang="ts">
  import type { Block } from '../model/types'
  import { t } from '../t'
  import { formatFull } from '../time'
  import Body from './Body.svelte' // oxlint-disable-line import/no-cycle -- renders itself recursively
  import CodeBlock from './code/CodeBlock.svelte'
  import Line from './Line.svelte'
  import List from './List.svelte'

  interface Props {
    body: readonly Block[]
    /** The time of the last edit, which adds a label after the text. */
    edited?: number
    /** False if the body is only a part of a message, where emoji keep their size. */
    enlarge?: boolean
  }

  let { body, edited = 0, enlarge = true }: Props = $props()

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
  {:else if block.type === 'list'}
    <List list={block} />
  {:else}
    <CodeBlock text={block.text} language={block.language} marks={block.marks} />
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
</style>
