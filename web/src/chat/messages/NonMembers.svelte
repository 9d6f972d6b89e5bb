<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import Notice from '../../ui/Notice.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import type { Timeline, Workspace } from '../model/types'
  import { t } from '../t'
  import { addable, addToChannel, namesOf } from './non-members'

  /** Tells the author that mentioned users are not in the channel, and offers to add them. */
  let { workspace, channelId, timeline }: { workspace: Workspace; channelId: string; timeline: Timeline } = $props()

  const allowed = $derived(workspace.channel(channelId)?.direct ? [] : addable(workspace, timeline.nonMembers))

  async function add() {
    const [target, added] = [timeline, allowed]
    await addToChannel(workspace, channelId, added)
    target.nonMembers = target.nonMembers.filter((user) => !added.includes(user))
  }
</script>

<div>
  <Notice>
    {t.nonMembers(namesOf(timeline.nonMembers))}
    {#snippet actions()}
      {#if allowed.length > 0}<Button small onclick={() => toastOnError(add())}>{t.addToChannel}</Button>{/if}
      <Button small kind="plain" onclick={() => (timeline.nonMembers = [])}>{t.dismiss}</Button>
    {/snippet}
  </Notice>
</div>

<style>
  div {
    padding-bottom: var(--s2);
  }
</style>
