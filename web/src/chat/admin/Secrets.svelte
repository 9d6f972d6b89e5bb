<script lang="ts" module>
  export interface Secret {
    readonly label: string
    readonly value: string
    readonly hint?: string
  }

  export interface Revealed {
    readonly title: string
    /** Explains how to use the values, and that they cannot be shown again. */
    readonly text: string
    readonly secrets: readonly Secret[]
  }
</script>

<script lang="ts">
  import type { Snippet } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import CopyField from '../../ui/CopyField.svelte'
  import Dialog from '../../ui/Dialog.svelte'
  import Notice from '../../ui/Notice.svelte'
  import { a } from './strings'

  /** Shows values that the server returns only once. */
  let { revealed, onclose, children }: { revealed: Revealed; onclose: () => void; children?: Snippet } = $props()
</script>

<Dialog title={revealed.title} {onclose} wide dismissible={false}>
  <div>
    <Notice kind="warn">{revealed.text}</Notice>
    {@render children?.()}
    {#each revealed.secrets as secret (secret.label)}<CopyField {...secret} />{/each}
  </div>
  {#snippet actions()}<Button kind="primary" onclick={onclose}>{a.done}</Button>{/snippet}
</Dialog>

<style>
  div {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s4);
  }
</style>
