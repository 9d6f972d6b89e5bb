<script lang="ts">
  import { onMount, untrack } from 'svelte'
  import Checkbox from '../../ui/Checkbox.svelte'
  import Field from '../../ui/Field.svelte'
  import FormDialog from '../../ui/FormDialog.svelte'
  import { toChannelName } from '../channels'
  import type { Channel, ChannelSettings, Workspace } from '../model/types'
  import UserPicker from '../people/UserPicker.svelte'
  import { t } from '../t'
  import { changedFields } from './changes'

  let { workspace, channel, onclose }: { workspace: Workspace; channel: Channel; onclose: () => void } = $props()

  const initial = untrack(() => {
    const { name, topic, announcement, posters } = channel
    return { name, topic, announcement, posters, default: channel.default }
  })
  const form = $state({ ...initial })

  let description = $derived(channel.description ?? '')
  onMount(() => void workspace.describe(channel.id).catch(() => undefined))

  const can = (setting: keyof ChannelSettings) => channel.editable.includes(setting)
  const name = $derived(form.name === initial.name ? form.name : toChannelName(form.name))

  async function save() {
    const change = changedFields(initial, { ...$state.snapshot(form), name, topic: form.topic.trim() })
    if (description.trim() !== (channel.description ?? '')) await workspace.describe(channel.id, description.trim())
    if (change) await workspace.updateChannel(channel.id, change)
  }
</script>

<FormDialog title={t.channelSettings} action={t.save} disabled={!name} onsubmit={save} {onclose}>
  {#if can('name')}
    <Field
      label={t.name}
      autofocus
      required
      maxlength={80}
      bind:value={form.name}
      hint={name && name !== form.name ? t.willBe(name) : undefined}
    />
  {/if}
  {#if can('topic')}
    <Field label={t.topic} autofocus={!can('name')} placeholder={t.topicHint} maxlength={250} bind:value={form.topic} />
    <Field label={t.description} hint={t.descriptionHint} maxlength={250} bind:value={description} />
  {/if}
  {#if can('default') && !channel.private}
    <Checkbox label={t.defaultChannel} hint={t.defaultChannelHint} bind:checked={form.default} />
  {/if}
  {#if can('announcement')}
    <Checkbox label={t.announcement} hint={t.announcementHint} bind:checked={form.announcement} />
  {/if}
  {#if can('posters') && form.announcement}<UserPicker
      {workspace}
      label={t.posters}
      bind:selected={form.posters}
    />{/if}
</FormDialog>
