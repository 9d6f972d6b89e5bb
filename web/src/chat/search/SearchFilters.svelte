<script lang="ts">
  import { ListFilter } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Menu from '../../ui/Menu.svelte'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import { addDays, dayOf, nowByDay } from '../time'

  /** Buttons that add a filter to the search query. Date filters come with an example value. */
  let { query, onadd }: { query: string; onadd: (filter: string) => void } = $props()
  const nav = getNavigation()

  const channel = $derived(nav.workspace?.channel(nav.route.channelId))
  const here = $derived.by(() => {
    if (!channel?.direct) return channel?.name
    return channel.users.length === 1 ? `@${channel.users[0]?.name}` : channel.id
  })

  const common = $derived([
    { label: channel?.direct ? t.inThisConversation : t.inThisChannel, filter: here ? `in:${here} ` : '' },
    { label: t.fromMe, filter: 'from:me ' },
  ])

  const item = (label: string, filter: string) => ({ label, onselect: () => onadd(filter) })
  const items = $derived([
    item(t.fromUser, 'from:'),
    item(t.inDirects, 'is:dm '),
    item(t.inThreads, 'is:thread '),
    'line' as const,
    item(t.hasFile, 'has:file '),
    item(t.hasImage, 'has:image '),
    item(t.hasLink, 'has:link '),
    item(t.hasReaction, 'has:reaction '),
    item(t.hasPin, 'has:pin '),
    'line' as const,
    item(t.onDate, `on:${dayOf(nowByDay())}`),
    item(t.after, `after:${dayOf(addDays(nowByDay(), -7))}`),
    item(t.before, `before:${dayOf(nowByDay())}`),
  ])
</script>

<div>
  {#each common as { label, filter } (label)}
    {#if filter && !query.includes(filter.trim())}<Button small onclick={() => onadd(filter)}>{label}</Button>{/if}
  {/each}
  <Menu small icon={ListFilter} align="end" {items}>{t.filters}</Menu>
</div>

<style>
  div {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s1);
  }
</style>
