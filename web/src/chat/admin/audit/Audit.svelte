<script lang="ts">
  import { ListFilter, ScrollText } from 'lucide'
  import Button from '../../../ui/Button.svelte'
  import Field from '../../../ui/Field.svelte'
  import Select from '../../../ui/Select.svelte'
  import { fromLocalInput } from '../../model/time-zone.svelte'
  import type { Workspace } from '../../model/types'
  import UserPicker from '../../people/UserPicker.svelte'
  import { addDays, formatFull } from '../../time'
  import Columns from '../Columns.svelte'
  import List from '../List.svelte'
  import { loadOnChange, Pager, pageSize } from '../resource.svelte'
  import Section from '../Section.svelte'
  import { a } from '../strings'
  import Summary from '../Summary.svelte'
  import { detailOf, sentence, type AuditEntry } from './sentence'

  let { workspace }: { workspace: Workspace } = $props()

  const filter = $state({ actor: '', action: '', from: '', to: '' })
  const filtered = $derived(Object.values(filter).some(Boolean))

  /** Returns the start of a local date plus `days`, or undefined if the date is empty or only partly typed. */
  function startOf(date: string, days: number): string | undefined {
    const time = fromLocalInput(`${date}T00:00`)
    return time > 0 ? new Date(addDays(time, days)).toISOString() : undefined
  }

  const log = new Pager(async (after) => {
    const { entries, next } = await workspace.api.get<{ entries: AuditEntry[]; next?: string }>('/api/v1/admin/audit', {
      actor: filter.actor || undefined,
      action: filter.action || undefined,
      since: startOf(filter.from, 0),
      until: startOf(filter.to, 1),
      after,
      limit: pageSize,
    })
    return { items: entries, next }
  })
  loadOnChange(() => ({ ...filter }), log.first)
</script>

<Section hint={a.auditHint}>
  <Columns>
    <UserPicker
      {workspace}
      label={a.actor}
      bind:selected={() => (filter.actor ? [filter.actor] : []), (ids) => (filter.actor = ids.at(-1) ?? '')}
    />
    <Select label={a.category} options={[['', a.all], ...Object.entries(a.categories)]} bind:value={filter.action} />
    <Field label={a.from} type="date" max="9998-12-31" bind:value={filter.from} />
    <Field label={a.to} type="date" max="9998-12-31" bind:value={filter.to} />
  </Columns>
  <List
    pager={log}
    label={a.pages.audit}
    icon={ScrollText}
    empty={filtered ? a.noMatchingEntries : a.noEntries}
    hint={filtered ? a.changeFilters : undefined}
  >
    {#snippet row(entry)}
      <Summary title={sentence(entry)} details={[formatFull(Date.parse(entry.ts)), detailOf(entry), entry.address]} />
      {#if entry.actor_id && !filter.actor}
        <Button
          kind="plain"
          small
          icon={ListFilter}
          label={a.onlyBy(entry.actor_name ?? entry.actor_id)}
          onclick={() => (filter.actor = entry.actor_id ?? '')}
        />
      {/if}
    {/snippet}
  </List>
</Section>
