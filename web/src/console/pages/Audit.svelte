<script lang="ts">
  import { ScrollText } from 'lucide'
  import Empty from '../../ui/Empty.svelte'
  import Field from '../../ui/Field.svelte'
  import { auditLabel } from '../model/audit'
  import { PagedList } from '../model/paged.svelte'
  import { route } from '../model/route.svelte'
  import { i18n } from '../strings/i18n.svelte'
  import Paged from '../parts/Paged.svelte'
  import Scroll from '../parts/Scroll.svelte'

  /** The audit log, newest entry first. */
  const { t, f } = $derived(i18n)
  const pageSize = 50
  const debounceMs = 250
  const filters = ['actor', 'action', 'object'] as const
  const filter = $derived(
    Object.fromEntries(filters.map((k) => [k, route.query.get(k) ?? ''])) as Record<(typeof filters)[number], string>,
  )

  const list = $derived.by(() => {
    const of = filter
    return new PagedList(async (rpc, page) => {
      const r = await rpc('ListAudit', { ...of, page })
      return [r.entries, r.nextPageToken]
    }, pageSize)
  })

  const timers: Record<string, ReturnType<typeof setTimeout>> = {}
  function onFilterInput(key: string, text: string) {
    clearTimeout(timers[key])
    timers[key] = setTimeout(() => route.setQuery({ [key]: text }), debounceMs)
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

<Paged {list}>
  {#snippet empty()}<Empty icon={ScrollText} title={t.audit.none} />{/snippet}
  {#snippet children(rows)}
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
            {const label = $derived(auditLabel(e.action, t))}
            <tr>
              <td>{f.exact(e.atUs)}</td>
              <td class="long narrow">{e.actor}</td>
              <td class="long">
                {#if label}<div>{label}</div>{/if}<code class="quiet">{e.action}</code>
              </td>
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
  {/snippet}
</Paged>

<style>
  td.narrow {
    min-width: 9rem;
  }
</style>
