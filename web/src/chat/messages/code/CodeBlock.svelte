<script lang="ts">
  import { Check, Copy } from 'lucide'
  import Button from '../../../ui/Button.svelte'
  import type { Mark } from '../../model/types'
  import { t } from '../../t'
  import { splitAtMarks, type Token } from './tokens'

  let { text, language, marks = [] }: { text: string; language?: string; marks?: readonly Mark[] } = $props()

  let copied = $state(false)
  let highlighted = $state.raw<{ code: string; tokens?: Token[] }>()
  // The props change whenever the message is parsed again, but these change only with an edit.
  const code = $derived(text)
  const name = $derived(language)
  const parts = $derived(splitAtMarks((name && highlighted?.code === code && highlighted.tokens) || [{ text }], marks))

  $effect(() => {
    if (!name) return
    const request = { code, language: name }
    const abort = new AbortController()
    import('./highlight')
      .then(({ highlight }) => highlight(request, abort.signal))
      .then((tokens) => abort.signal.aborted || (highlighted = { code: request.code, tokens }))
      .catch(() => undefined) // the code stays readable without colors
    return () => abort.abort()
  })

  async function copy() {
    await navigator.clipboard.writeText(text)
    copied = true
    setTimeout(() => (copied = false), 1500)
  }
</script>

<div class="code">
  <!-- Focusable so that keyboard users can scroll long lines. -->
  <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
  <pre dir="ltr" tabindex="0" aria-label={t.code}><code
      >{#each parts as part, n (n)}{#if part.hit}<mark>{part.text}</mark>{:else}<span data-syntax={part.kind}
            >{part.text}</span
          >{/if}{/each}</code
    ></pre>
  <div class="copy">
    <Button kind="plain" small icon={copied ? Check : Copy} label={copied ? t.copied : t.copyCode} onclick={copy} />
  </div>
</div>

<style>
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
