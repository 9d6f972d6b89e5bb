<script lang="ts">
  import { ScrollText } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Empty from '../../ui/Empty.svelte'
  import Field from '../../ui/Field.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { told } from '../../ui/toasts.svelte'
  import { call } from '../api/client'
  import type { AuditEntry } from '../api/types'
  import { Live } from '../model/live.svelte'
  import { route } from '../model/route.svelte'
  import { words } from '../strings/words.svelte'
  import Scroll from '../parts/Scroll.svelte'

  /** The audit log, newest entry first. */
  const { t, f } = $derived(words)
  const pageSize = 50
  const lookMs = 5000
  const typedMs = 250
  const filters = ['actor', 'action', 'object'] as const
  const wanted = $derived(
    Object.fromEntries(filters.map((k) => [k, route.query.get(k) ?? ''])) as Record<(typeof filters)[number], string>,
  )

  const first = $derived.by(() => {
    const of = wanted
    return new Live((ask) => ask('ListAudit', { ...of, page: { size: pageSize } }), lookMs)
  })
  // Set by "Show more": a snapshot of the first page (head) and the older pages loaded after it (tail).
  let rest = $state.raw<{ head: AuditEntry[]; tail: AuditEntry[]; next: string }>()
  let loading = $state(false)
  $effect(() => first.follow())
  $effect(() => {
    void first
    rest = undefined
  })

  const rows = $derived.by(() => {
    const now = first.value?.entries ?? []
    if (!rest) return now
    const old = [...rest.head, ...rest.tail]
    const known = new Set(old.map((e) => e.index))
    return [...now.filter((e) => !known.has(e.index)), ...old]
  })
  const token = $derived(rest ? rest.next : (first.value?.nextPageToken ?? ''))

  async function more() {
    loading = true
    const of = first
    const head = rest?.head ?? first.value?.entries ?? []
    try {
      const r = await call('ListAudit', { ...wanted, page: { size: pageSize, token } })
      if (of === first)
        rest = { head, tail: [...(rest?.tail ?? []), ...(r.entries ?? [])], next: r.nextPageToken ?? '' }
    } finally {
      loading = false
    }
  }

  let timer: ReturnType<typeof setTimeout>
  function typed(key: string, text: string) {
    clearTimeout(timer)
    timer = setTimeout(() => route.ask({ [key]: text }), typedMs)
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
      value={wanted[key]}
      oninput={(e) => typed(key, e.currentTarget.value)}
    />
  {/each}
</div>

{#if first.trouble && !first.value}
  <Notice kind="bad">{first.trouble.message}</Notice>
{:else if !first.value}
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
            <td class="long">{e.object}</td>
            <td>{e.from}</td>
          </tr>
        {/each}
      </tbody>
    </table>
  </Scroll>
  {#if token}<div><Button busy={loading} onclick={() => told(more())}>{t.more}</Button></div>{/if}
{/if}
