<script lang="ts">
  import { History } from 'lucide'
  import Empty from '../../ui/Empty.svelte'
  import Field from '../../ui/Field.svelte'
  import type { Fleet } from '../model/fleet.svelte'
  import { health } from '../model/health.svelte'
  import { route } from '../model/route.svelte'
  import Choice from '../parts/Choice.svelte'
  import EventList from '../parts/EventList.svelte'
  import { i18n } from '../strings/i18n.svelte'

  /** The timeline of verdicts, evacuations and failovers. */
  let { f: all }: { f: Fleet } = $props()
  const { t } = $derived(i18n)
  const pageSize = 20
  const debounceMs = 250

  const workspace = $derived(route.query.get('workspace') ?? '')
  const target = $derived(route.query.get('target') ?? '')
  const kind = $derived(route.query.get('kind') ?? '')
  const targets = $derived.by(() => {
    const names = [target, ...all.cells.map((c) => c.id), ...(health.value?.verdicts ?? []).map((v) => v.name)]
    return [...new Set(names)].filter((name): name is string => !!name).sort()
  })

  let timer: ReturnType<typeof setTimeout>
  function onWorkspaceInput(text: string) {
    clearTimeout(timer)
    timer = setTimeout(() => route.setQuery({ workspace: text.trim() }), debounceMs)
  }
</script>

<header class="head"><h1 tabindex="-1">{t.events.title}</h1></header>

<div class="filters" role="search">
  <Field
    label={t.events.workspace}
    type="search"
    autocapitalize="off"
    spellcheck="false"
    value={workspace}
    oninput={(e) => onWorkspaceInput(e.currentTarget.value)}
  />
  <Choice
    label={t.events.target}
    value={target}
    options={[['', t.workspace.any], ...targets.map((name): [string, string] => [name, name])]}
    onchoose={(target) => route.setQuery({ target })}
  />
  <Choice
    label={t.events.kind}
    value={kind}
    options={[['', t.workspace.any], ...Object.entries(t.events.kinds)]}
    onchoose={(kind) => route.setQuery({ kind })}
  />
</div>

<section aria-labelledby="events">
  <h2 id="events" class="unseen">{t.nav.events}</h2>
  <EventList {workspace} {target} {kind} {pageSize}>
    {#snippet empty()}
      <Empty icon={History} title={workspace || target || kind ? t.events.noHit : t.events.none} />
    {/snippet}
  </EventList>
</section>
