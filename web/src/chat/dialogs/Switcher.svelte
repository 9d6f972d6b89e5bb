<script lang="ts">
  import { MessageSquare, Search } from 'lucide'
  import { untrack } from 'svelte'
  import { modal } from '../../ui/focus'
  import Icon from '../../ui/Icon.svelte'
  import { uiStrings } from '../../ui/i18n'
  import type { MenuItem } from '../../ui/Menu.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import { appsUi } from '../apps/lazy.svelte'
  import Avatar from '../Avatar.svelte'
  import ChannelIcon from '../ChannelIcon.svelte'
  import { channelLabel, isVisible } from '../channels'
  import { fold } from '../model/spans'
  import { isComposing } from '../keyboard'
  import { getNavigation } from '../navigation.svelte'
  import type { ChannelInfo, Found, User, SearchHit, Workspace } from '../model/types'
  import { plain } from '../plain'
  import { t } from '../t'
  import { formatShort } from '../time'

  /** The Ctrl+K quick switcher. It matches channels and users immediately and searches messages after a short delay. */
  let { workspace, onclose }: { workspace: Workspace; onclose: () => void } = $props()
  const nav = getNavigation()
  const id = $props.id()

  let query = $state('')
  let channels = $state.raw<readonly ChannelInfo[]>([])
  let users = $state.raw<readonly User[]>([])
  let hits = $state.raw<readonly SearchHit[]>([])
  /** The key of the selected entry. Using a key preserves the selection when late results reorder the list. */
  let chosen = $state('')

  /** The entries for an empty query: channels with mentions, then unread ones, then the most recently active. */
  const recent = $derived(
    [...workspace.channels, ...workspace.directs]
      .filter((c) => c.id !== nav.channelId)
      .map((c) => ({ c, rank: 2 * Number(c.mentions > 0) + Number(c.unread > 0), time: c.lastActivity }))
      .sort((a, b) => b.rank - a.rank || b.time - a.time)
      .slice(0, 8)
      .map(({ c }) => c),
  )

  $effect(() => {
    const text = query.trim()
    chosen = ''
    if (!text) {
      channels = users = hits = []
      return
    }
    let canceled = false
    const bare = text.replace(/^[@＠#＃]/, '')
    const kinds = /^[#＃]/.test(text) ? (['channel'] as const) : /^[@＠]/.test(text) ? (['person'] as const) : undefined
    const showResults = (found: Found) => {
      if (!canceled) ({ channels, users } = found)
    }
    untrack(() => {
      void workspace.find(bare, { limit: 6, kinds, known: true }).then(showResults)
      void workspace.find(bare, { limit: 6, kinds, patient: true }).then(showResults)
    })
    const wait = setTimeout(async () => {
      const page = await workspace.search(text).catch(() => undefined)
      if (!canceled) hits = page?.items.slice(0, 5) ?? []
    }, 200)
    return () => {
      canceled = true
      clearTimeout(wait)
    }
  })

  /** The group conversations whose participants match every word. One-to-one conversations appear as users. */
  const groups = $derived.by(() => {
    const words = fold(query).match(/[^\s,@]+/g)
    return workspace.directs
      .filter((c) => c.users.length > 1 && words?.every((word) => fold(c.name).includes(word)))
      .slice(0, 4)
  })

  const shortcuts = $derived((query.trim() && appsUi(workspace)?.findShortcuts(workspace, query.trim())) || [])

  type Entry =
    | { key: string; kind: 'channel'; channel: ChannelInfo }
    | { key: string; kind: 'person'; user: User }
    | { key: string; kind: 'hit'; hit: SearchHit }
    | { key: string; kind: 'shortcut'; item: MenuItem }
    | { key: string; kind: 'search' }

  const entries = $derived<Entry[]>([
    ...(query.trim() ? channels : recent).map((channel) => ({ key: channel.id, kind: 'channel' as const, channel })),
    ...users.map((user) => ({ key: user.id, kind: 'person' as const, user })),
    ...groups.map((channel) => ({ key: channel.id, kind: 'channel' as const, channel })),
    ...shortcuts.map((item, i) => ({ key: `shortcut ${i}`, kind: 'shortcut' as const, item })),
    ...(query.trim() ? [{ key: 'search', kind: 'search' as const }] : []),
    ...hits
      .filter((hit) => isVisible(hit, workspace))
      .map((hit) => ({ key: hit.message.id, kind: 'hit' as const, hit })),
  ])

  const at = $derived(
    Math.max(
      0,
      entries.findIndex((e) => e.key === chosen),
    ),
  )

  /** Returns a message's text from shortly before its first match. */
  function excerpt(hit: SearchHit): string {
    const text = plain(hit.message, workspace)
    const matches = fold(query).match(/[\p{L}\p{N}]{2,}/gu) ?? []
    // Search also finds other forms of a word, which share its start.
    const at = Math.min(...matches.map((word) => text.toLowerCase().indexOf(word.slice(0, 5))).filter((i) => i >= 0))
    return at > 16 && at < text.length
      ? `…${text.slice(at - 12, at).replace(/^\S*\s|^[\udc00-\udfff]/, '')}${text.slice(at)}`
      : text
  }

  function go(entry: Entry | undefined) {
    if (!entry) return
    onclose()
    if (entry.kind === 'channel') nav.openChannel(entry.channel.id)
    else if (entry.kind === 'person') toastOnError(nav.openDirect([entry.user.id]))
    else if (entry.kind === 'hit') nav.openMessage(entry.hit.message)
    else if (entry.kind === 'shortcut') entry.item.onselect()
    else nav.search(query.trim())
  }

  function onKeydown(event: KeyboardEvent) {
    if (isComposing(event)) return
    const to = { ArrowDown: at + 1, ArrowUp: at - 1 }[event.key]
    if (to !== undefined) {
      const next = (to + entries.length) % entries.length
      chosen = entries[next]?.key ?? ''
      document.getElementById(`${id}-${next}`)?.scrollIntoView({ block: 'nearest' })
    } else if (event.key === 'Enter') go(entries[at])
    else return
    event.preventDefault()
  }
</script>

<dialog
  {@attach modal}
  aria-label={t.jumpTo}
  oncancel={(event) => {
    event.preventDefault()
    onclose()
  }}
  onclick={(event) => {
    if (event.target === event.currentTarget) onclose()
  }}
>
  <div class="inside">
    <div class="field">
      <Icon icon={Search} />
      <input
        bind:value={query}
        type="text"
        role="combobox"
        dir="auto"
        autocomplete="off"
        placeholder={t.jumpHint}
        aria-label={t.jumpTo}
        aria-expanded={entries.length > 0}
        aria-controls={entries.length > 0 ? `${id}-list` : undefined}
        aria-activedescendant={entries.length > 0 ? `${id}-${at}` : undefined}
        onkeydown={onKeydown}
      />
      <button onclick={onclose}>{uiStrings.close}</button>
    </div>
    {#if entries.length > 0}<div role="listbox" id="{id}-list" aria-label={t.found}>
        {#each entries as entry, i (entry.key)}
          <!-- Focus stays in the input, which handles keyboard selection. -->
          <!-- svelte-ignore a11y_click_events_have_key_events -->
          <div
            role="option"
            tabindex="-1"
            id="{id}-{i}"
            aria-selected={i === at}
            onpointermove={() => (chosen = entry.key)}
            onclick={() => go(entry)}
          >
            {#if entry.kind === 'channel'}
              <ChannelIcon channel={entry.channel} />
              <bdi class="cut">{entry.channel.name}</bdi>
              <span class="about cut">
                {entry.channel.archived ? t.archived : entry.channel.isMember ? '' : t.notJoined}
              </span>
            {:else if entry.kind === 'person'}
              <Avatar user={entry.user} size={22} presence />
              <bdi class="cut">{entry.user.label}</bdi>
              <span class="about cut">{entry.user.title || t.directMessage}</span>
            {:else if entry.kind === 'hit'}
              <Icon icon={MessageSquare} />
              <bdi class="cut">{entry.hit.message.author.label}: {excerpt(entry.hit)}</bdi>
              <span class="about cut">{channelLabel(entry.hit.channel)} · {formatShort(entry.hit.message.time)}</span>
            {:else if entry.kind === 'shortcut'}
              {#if entry.item.icon}<Icon icon={entry.item.icon} />{/if}
              <bdi class="cut">{entry.item.label}</bdi>
            {:else}
              <Icon icon={Search} />
              <span class="cut">{t.searchFor(query.trim())}</span>
            {/if}
          </div>
        {/each}
      </div>{/if}
  </div>
</dialog>

<style>
  dialog {
    width: min(38rem, calc(100vw - 2 * var(--s4)));
    max-width: none;
    margin-top: 10dvh;
    padding: 0;
    border: 0;
    border-radius: var(--round-large);
    background: var(--raised);
    color: var(--text);
    box-shadow: var(--shadow);
  }

  dialog::backdrop {
    background: light-dark(#10201d4d, #00000080);
  }

  .inside {
    display: flex;
    flex-direction: column;
    max-height: 70dvh;
  }

  .field {
    display: flex;
    flex: none;
    align-items: center;
    gap: var(--s3);
    padding: 0 var(--s4);
    border-bottom: 1px solid var(--line);
    color: var(--quiet);
  }

  input {
    flex: 1;
    min-width: 0;
    min-height: 3.25rem;
    border: 0;
    background: none;
    color: var(--text);
    font-size: var(--large);
    outline: none;
  }

  input::placeholder {
    color: var(--quiet);
    opacity: 1;
  }

  .field button {
    padding: var(--s1) var(--s2);
    border: 1px solid var(--line);
    border-radius: var(--round);
    background: none;
    font-size: var(--tiny);
    cursor: pointer;
  }

  [role='listbox'] {
    padding: var(--s2);
    overflow: auto;
  }

  [role='option'] {
    display: flex;
    align-items: center;
    gap: var(--s3);
    min-height: 2.5rem;
    padding: 0 var(--s2);
    border-radius: var(--round);
    cursor: pointer;
  }

  [role='option'] > :global(svg) {
    margin-inline: 2px;
  }

  [aria-selected='true'] {
    background: var(--selected);
  }

  .about {
    flex: none;
    max-width: 45%;
    margin-inline-start: auto;
    color: var(--quiet);
    font-size: var(--small);
  }

  [aria-selected='true'] .about {
    color: var(--text);
  }
</style>
