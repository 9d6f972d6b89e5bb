<script lang="ts">
  import Select from '../../ui/Select.svelte'
  import Switch from '../../ui/Switch.svelte'
  import type { ChannelNotifications } from '../model/policy-types'
  import type { Channel, Problem, Workspace } from '../model/types'
  import { t } from '../t'

  let { workspace, channel }: { workspace: Workspace; channel: Channel } = $props()

  let saved = $state.raw<ChannelNotifications>()
  let level = $derived(saved?.level ?? workspace.notifications.settings?.channels[channel.id] ?? 'default')
  let problem = $state('')

  async function apply(request: Promise<ChannelNotifications>) {
    problem = ''
    try {
      saved = await request
    } catch (err) {
      problem = (err as Problem).message
      level = saved?.level ?? 'default'
    }
  }

  const update = (change: Partial<ChannelNotifications>) =>
    apply(workspace.notifications.updateChannel(channel.id, change))

  // The parent recreates this component when the channel changes.
  // svelte-ignore state_referenced_locally
  void apply(workspace.notifications.channel(channel.id))

  const options = $derived([
    ['default', t.defaultLevel(t.levels[workspace.notifications.settings?.level ?? 'mentions'])] as const,
    ...Object.entries(t.levels),
  ])
</script>

<Select
  label={t.notifyAbout}
  {options}
  hint={channel.muted ? t.mutedHint : undefined}
  bind:value={() => level, (chosen) => update({ level: (level = chosen as typeof level) })}
/>
{#if channel.editable.includes('announcement')}
  <Switch
    label={t.incidentChannel}
    hint={t.incidentChannelHint}
    checked={saved?.incident ?? false}
    disabled={!saved}
    onchange={(incident) => update({ incident })}
  />
{:else if saved?.incident}
  <p>{t.incidentChannel}: {t.incidentChannelHint}</p>
{/if}
{#if problem}<p class="bad" role="alert">{problem}</p>{/if}

<style>
  p {
    color: var(--quiet);
    font-size: var(--small);
  }

  .bad {
    color: var(--bad);
  }
</style>
