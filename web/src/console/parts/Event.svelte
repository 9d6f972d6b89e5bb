<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import type { ClusterEvent } from '../api/types'
  import { healthBadge, nameOf } from '../model/verdicts'
  import { i18n } from '../strings/i18n.svelte'
  import Badge from './Badge.svelte'
  import Evidence from './Evidence.svelte'
  import ServerText from './ServerText.svelte'

  interface Props {
    event: ClusterEvent
    /** The ID or slug of the workspace to list first. */
    workspace?: string
  }

  /** A card with an event's evidence, its workspaces and how long their users waited. */
  let { event: e, workspace }: Props = $props()
  const { t, f } = $derived(i18n)
  const collapsedLength = 8
  let expanded = $state(false)

  const subject = $derived(e.to ? `${e.target} → ${e.to}` : e.target)
  const title = $derived([nameOf(t.events.kinds, e.kind), subject].filter(Boolean).join(': '))
  const listed = $derived.by(() => {
    const all = e.workspaces ?? []
    const first = workspace ? all.find((w) => w.id === workspace || w.slug === workspace) : undefined
    return first ? [first, ...all.filter((w) => w !== first)] : all
  })
  const shown = $derived(expanded ? listed : listed.slice(0, collapsedLength))
  const count = $derived(e.workspaceCount ?? 0)
  const longestMs = $derived(Number(e.longestWaitUs ?? 0) / 1000)
</script>

<article class="card" aria-label={title}>
  <header class="head">
    <h3>{title}</h3>
    {#if e.state}
      <Badge {...healthBadge(e.state, e.cause, t)} />
    {:else if e.cause}
      <Badge text={nameOf(e.kind?.endsWith('drain') ? t.drain.kinds : t.health.causes, e.cause)} />
    {/if}
    <time class="actions quiet" datetime={new Date(Number(e.atUs ?? 0) / 1000).toISOString()}>{f.exact(e.atUs)}</time>
  </header>
  <p class="long"><ServerText text={e.summary} /></p>
  <Evidence label={t.health.evidence} lines={e.evidence} />
  {#if count}
    <div>
      <p class="quiet">
        {t.events.affected(count)}
        {longestMs ? t.events.longestWait(f.wait(longestMs)) : t.events.noWait}
      </p>
      <ul aria-label={t.nav.workspaces}>
        {#each shown as w (w.id)}
          <li class="long">
            {#if w.slug}<a href="/workspaces/{w.id}">{w.slug}</a>{:else}{t.events.deleted(w.id ?? '')}{/if}
            {#if Number(w.waitUs ?? 0)}<span class="quiet">{f.wait(Number(w.waitUs) / 1000)}</span>{/if}
          </li>
        {/each}
        {#if shown.length < listed.length}
          <li><Button small onclick={() => (expanded = true)}>{t.showAll(f.count(listed.length))}</Button></li>
        {:else if listed.length < count}
          <li>{t.change.andMore(f.count(count - listed.length))}</li>
        {/if}
      </ul>
    </div>
  {/if}
</article>

<style>
  article {
    display: grid;
    gap: var(--s2);
  }

  ul {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: var(--s1) var(--s4);
    margin: 0;
    padding: 0;
    list-style: none;
  }
</style>
