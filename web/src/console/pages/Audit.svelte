<script lang="ts">
  import { ScrollText } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Empty from '../../ui/Empty.svelte'
  import Field from '../../ui/Field.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import { call } from '../api/client'
  import type { AuditEntry } from '../api/types'
  import { Poller } from '../model/poller.svelte'
  import { route } from '../model/route.svelte'
  import { i18n } from '../strings/i18n.svelte'
  import Scroll from '../parts/Scroll.svelte'

  /** The audit log, newest entry first. */
  const { t, f } = $derived(i18n)
  const pageSize = 50
  const pollIntervalMs = 5000
  const debounceMs = 250
  const filters = ['actor', 'action', 'object'] as const
  const filter = $derived(
    Object.fromEntries(filters.map((k) => [k, route.query.get(k) ?? ''])) as Record<(typeof filters)[number], string>,
  )

  const firstPage = $derived.by(() => {
    const of = filter
    return new Poller((rpc) => rpc('ListAudit', { ...of, page: { size: pageSize } }), pollIntervalMs)
  })
  // Set by "Show more": a snapshot of the first page (head) and the older pages loaded after it (tail).
  let laterPages = $state.raw<{ head: AuditEntry[]; tail: AuditEntry[]; next: string }>()
  let loading = $state(false)
  $effect(() => firstPage.watch())
  $effect(() => {
    void firstPage
    laterPages = undefined
  })

  const rows = $derived.by(() => {
    const now = firstPage.value?.entries ?? []
    if (!laterPages) return now
    const old = [...laterPages.head, ...laterPages.tail]
    const known = new Set(old.map((e) => e.index))
    return [...now.filter((e) => !known.has(e.index)), ...old]
  })
  const token = $derived(laterPages ? laterPages.next : (firstPage.value?.nextPageToken ?? ''))

  async function loadMore() {
    loading = true
    const of = firstPage
    const head = laterPages?.head ?? firstPage.value?.entries ?? []
    try {
      const r = await call('ListAudit', { ...filter, page: { size: pageSize, token } })
      if (of === firstPage)
        laterPages = { head, tail: [...(laterPages?.tail ?? []), ...(r.entries ?? [])], next: r.nextPageToken ?? '' }
    } finally {
      loading = false
    }
  }

  let timer: ReturnType<typeof setTimeout>
  function onFilterInput(key: string, text: string) {
    clearTimeout(timer)
    timer = setTimeout(() => route.setQuery({ [key]: text }), debounceMs)
  }
  const hints = $derived({ actor: '', action: t.audit.actionHint, object: t.audit.objectHint })
</script>

<header class="head"><h1 tabindex="-1">{t.audit.title}</h1></header>

<div class="filters" role="search">
  {#each filters as key (key)}
    <Field
      label={t.audit[key]}
      hint={hints[key]}
      type="search"
      autocapitalize="off"
      spellcheck="false"
      value={filter[key]}
      oninput={(e) => onFilterInput(key, e.currentTarget.value)}
    />
  {/each}
</div>

{#if firstPage.error && !firstPage.value}
  <Notice kind="bad">{firstPage.error.message}</Notice>
{:else if !firstPage.value}
  <Progress label={t.loading} />
{:else if !rows.length}
  <Empty icon={ScrollText} title={t.audit.none} />
{:else}
  <Scroll label={t.audit.title} class="card">
    <table>
      <thead>
        <tr>
          <th scope="col">{t.audit.when}</th><th scope="col">{t.audit.actor}</th><th scope="col">{t.audit.action}</th>
          <th scope="col">{t.audit.object}</th><th scope="col">{t.audit.from}</th>
        </tr>
      </thead>
      <tbody>
        {#each rows as e (e.index)}
          <tr>
            <td>{f.exact(e.atUs)}</td>
            <td>{e.actor}</td>
            <td><code>{e.action}</code></td>
            <td class="long">
              {#if e.workspaceSlug}<strong>{e.workspaceSlug}</strong>{/if}
              {e.object}
            </td>
            <td>{e.from}</td>
          </tr>
        {/each}
      </tbody>
    </table>
  </Scroll>
  {#if token}<div><Button busy={loading} onclick={() => toastOnError(loadMore())}>{t.more}</Button></div>{/if}
{/if}
