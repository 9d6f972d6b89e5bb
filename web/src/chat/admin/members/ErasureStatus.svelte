<script lang="ts">
  import Button from '../../../ui/Button.svelte'
  import Dialog from '../../../ui/Dialog.svelte'
  import Progress from '../../../ui/Progress.svelte'
  import type { Workspace } from '../../model/types'
  import Loaded from '../Loaded.svelte'
  import { loaded } from '../resource.svelte'
  import { a } from '../strings'
  import { getErasure } from './api'
  import { erasureText as s } from './erasure-strings'

  let { workspace, userId, onclose }: { workspace: Workspace; userId: string; onclose: () => void } = $props()

  const pollMs = 1_000

  const erasure = loaded(() => getErasure(workspace, userId))
  $effect(() => {
    if (!erasure.value || erasure.value.done) return
    const timer = setTimeout(erasure.load, pollMs)
    return () => clearTimeout(timer)
  })
</script>

<Dialog title={s.status} {onclose}>
  <div>
    <Loaded resource={erasure}>
      {#snippet children({ done, content, messages, files, channels, channels_done })}
        <p role="status">{done ? s.complete : s.running}</p>
        {#if !done}<Progress label={s.progress} value={channels ? channels_done : undefined} max={channels || 1} />{/if}
        <p>{content ? s.deleted(s.amount(messages, files)) : s.kept}</p>
      {/snippet}
    </Loaded>
  </div>
  {#snippet actions()}<Button onclick={onclose}>{a.done}</Button>{/snippet}
</Dialog>

<style>
  div {
    display: grid;
    gap: var(--s4);
  }
</style>
