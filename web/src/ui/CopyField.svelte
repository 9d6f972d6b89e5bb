<script lang="ts">
  import { Check, Copy } from 'lucide'
  import Button from './Button.svelte'
  import { uiStrings } from './i18n'

  /** A read-only value, such as a link or a secret, with a button that copies it. */
  let { label, value, hint }: { label: string; value: string; hint?: string } = $props()
  const id = $props.id()

  let input = $state<HTMLInputElement>()
  let outcome = $state<'copied' | 'selected'>()

  // An input drops line breaks, which would join the lines of a value that is copied by hand.
  const oneLine = $derived(value.replaceAll('\n', ' '))

  async function copy() {
    try {
      await navigator.clipboard.writeText(value)
      outcome = 'copied'
    } catch {
      // The clipboard is unavailable on plain HTTP, and the user can deny access.
      input?.focus()
      outcome = 'selected'
    }
  }
</script>

<div class="field">
  <label for={id}>{label}</label>
  <div class="row" onfocusout={() => (outcome = undefined)}>
    <input
      {id}
      value={oneLine}
      readonly
      dir="ltr"
      bind:this={input}
      aria-describedby={hint ? `${id}-hint` : undefined}
      onfocus={() => input?.select()}
    />
    <Button icon={outcome === 'copied' ? Check : Copy} aria-label={uiStrings.copyNamed(label)} onclick={copy}>
      {outcome === 'copied' ? uiStrings.copied : uiStrings.copy}
    </Button>
  </div>
  {#if hint}<p id="{id}-hint">{hint}</p>{/if}
  <p role="status" class={{ unseen: outcome !== 'selected' }}>
    {#if outcome}{outcome === 'copied' ? uiStrings.copied : uiStrings.copyManually}{/if}
  </p>
</div>

<style>
  .field {
    position: relative;
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s1);
  }

  label {
    font-weight: 550;
    overflow-wrap: anywhere;
  }

  .row {
    display: flex;
    gap: var(--s2);
  }

  input {
    flex: 1;
    min-width: 0;
    min-height: var(--control);
    padding: 0 var(--s3);
    border: 1px solid var(--line);
    border-radius: var(--round);
    background: var(--side);
    font-family: var(--mono);
    font-size: var(--small);
    text-overflow: ellipsis;
    outline-offset: -1px;
  }

  p {
    color: var(--quiet);
    font-size: var(--small);
  }
</style>
