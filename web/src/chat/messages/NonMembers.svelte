<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import Notice from '../../ui/Notice.svelte'
  import { toast, toastOnError } from '../../ui/toasts.svelte'
  import type { Timeline, Workspace } from '../model/types'
  import { t } from '../t'

  /** Tells the author that mentioned users are not in the channel, and offers to add them. */
  let { workspace, channelId, timeline }: { workspace: Workspace; channelId: string; timeline: Timeline } = $props()

  const names = $derived(timeline.nonMembers.map((user) => user.label))

  async function add() {
    const confirmation = t.invited(names)
    await workspace.invite(
      channelId,
      timeline.nonMembers.map((user) => user.id),
    )
    timeline.nonMembers = []
    toast(confirmation)
  }
</script>

<div>
  <Notice>
    {t.nonMembers(names)}
    {#snippet actions()}
      {#if !workspace.channel(channelId)?.direct && !workspace.me.guest}<Button
          small
          onclick={() => toastOnError(add())}
        >
          {t.addToChannel}
        </Button>{/if}
      <Button small kind="plain" onclick={() => (timeline.nonMembers = [])}>{t.dismiss}</Button>
    {/snippet}
  </Notice>
</div>

<style>
  div {
    padding-bottom: var(--s2);
  }
</style>
