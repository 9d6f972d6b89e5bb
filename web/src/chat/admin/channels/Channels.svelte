<script lang="ts">
  import { Ellipsis, Hash } from 'lucide'
  import Field from '../../../ui/Field.svelte'
  import Menu, { type MenuItem } from '../../../ui/Menu.svelte'
  import Tag from '../../../ui/Tag.svelte'
  import { toastOnError } from '../../../ui/toasts.svelte'
  import { makePrivate } from '../../channel/make-private'
  import { normalizeName } from '../../channels'
  import { channelPath } from '../../model/paths'
  import type { Workspace } from '../../model/types'
  import type { WireChannel } from '../../model/wire'
  import { getNavigation } from '../../navigation.svelte'
  import { t } from '../../t'
  import { dayName } from '../../time'
  import List from '../List.svelte'
  import { loadOnChange, Pager, pageSize } from '../resource.svelte'
  import Section from '../Section.svelte'
  import { a } from '../strings'
  import Summary from '../Summary.svelte'

  /** Lists all channels. It bypasses the model, which must not cache private channels that the admin is not in. */
  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()

  let query = $state('')
  const channels = new Pager(async (after) => {
    const request = { all: true, q: normalizeName(query) || undefined, after, limit: pageSize }
    const page = await workspace.api.get<{ channels: WireChannel[]; next?: string }>('/api/v1/channels', request)
    return { items: page.channels, next: page.next }
  })
  loadOnChange(() => query, channels.first)

  async function setArchived({ id }: WireChannel, archived: boolean) {
    await workspace.api.call('PATCH', channelPath(id), { body: { archived } })
    void channels.load()
  }

  function actionsFor(channel: WireChannel): MenuItem[] {
    if (channel.default) return []
    if (channel.archived) return [{ label: t.unarchive, onselect: () => toastOnError(setArchived(channel, false)) }]
    const confirmation = {
      title: t.archiveChannel,
      text: t.confirmArchive(channel.name),
      action: t.archive,
      run: () => setArchived(channel, true),
    }
    const convert = { label: t.makePrivate, onselect: () => makePrivate(nav, workspace, channel, channels.load) }
    return [...(channel.private ? [] : [convert]), { label: t.archive, onselect: () => nav.confirm(confirmation) }]
  }
</script>

<Section hint={a.channelsHint}>
  <Field label={t.findChannel} type="search" maxlength={80} bind:value={query} />
  <List pager={channels} label={a.pages.channels} icon={Hash} empty={t.noSuchChannel}>
    {#snippet row(channel)}
      {const items = $derived(actionsFor(channel))}
      <Summary
        title="#{channel.name}"
        details={[t.memberCount(channel.member_count), a.channelCreated(dayName(Date.parse(channel.created_ts)))]}
      >
        {#if channel.private}<Tag text={t.privateChannel} />{/if}
        {#if channel.default}<Tag text={t.defaultChannel} />{/if}
        {#if channel.archived}<Tag text={t.archived} warn />{/if}
      </Summary>
      {#if items.length > 0}<Menu icon={Ellipsis} label={a.actionsFor(`#${channel.name}`)} align="end" {items} />{/if}
    {/snippet}
  </List>
</Section>
