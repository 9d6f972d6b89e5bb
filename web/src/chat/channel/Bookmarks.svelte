<script lang="ts">
  import { ChevronDown, Link, Plus } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Icon from '../../ui/Icon.svelte'
  import Menu from '../../ui/Menu.svelte'
  import { Resource } from '../admin/resource.svelte'
  import type { Channel, Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import { cachedBookmarks, loadBookmarks, removeBookmark, type Bookmark } from './bookmarks'
  import { c } from './strings'

  /** The bar of links below a channel's header. */
  let { workspace, channel }: { workspace: Workspace; channel: Channel } = $props()
  const nav = getNavigation()

  const list = new Resource(() => loadBookmarks(workspace, channel))
  const editable = $derived(channel.isMember && channel.editable.includes('topic'))
  const edit = (bookmark?: Bookmark) => (nav.overlay = { kind: 'bookmark', channel, bookmark })

  // Loading reads the version of the bookmarks, so this also runs when a member changes them.
  $effect(() => {
    if (workspace.status === 'online') void list.load()
  })

  function remove({ id, title }: Bookmark) {
    const run = () => removeBookmark(workspace, channel, id)
    nav.confirm({ title: c.removeBookmark, text: c.confirmRemoveBookmark(title), action: t.remove, run })
  }
</script>

<nav aria-label={c.bookmarks}>
  <ul>
    {#each list.value ?? cachedBookmarks(channel) as bookmark (bookmark.id)}
      <li>
        <a href={bookmark.url} title={bookmark.url} target="_blank" rel="noopener noreferrer">
          <Icon icon={Link} size={14} /><bdi class="cut">{bookmark.title}</bdi>
        </a>
        {#if editable}
          <Menu
            small
            icon={ChevronDown}
            label={c.actionsFor(bookmark.title)}
            items={[
              { label: c.editBookmark, onselect: () => edit(bookmark) },
              { label: c.removeBookmark, danger: true, onselect: () => remove(bookmark) },
            ]}
          />
        {/if}
      </li>
    {/each}
  </ul>
  {#if list.problem}<Button small kind="plain" title={list.problem} onclick={list.load}>{t.tryAgain}</Button>{/if}
  {#if editable}<Button small kind="plain" icon={Plus} label={t.addBookmark} onclick={() => edit()} />{/if}
</nav>

<style>
  nav,
  ul,
  li,
  a {
    display: flex;
    align-items: center;
  }

  nav {
    flex: none;
    min-height: var(--control);
    padding: 0 var(--s2);
    border-bottom: 1px solid var(--line);
  }

  ul {
    min-width: 0;
    margin: 0;
    padding: 2px;
    overflow-x: auto;
    list-style: none;
    scrollbar-width: thin;
  }

  li {
    flex: none;
  }

  a {
    gap: var(--s1);
    max-width: 14rem;
    padding: var(--s1) var(--s2);
    border-radius: var(--round);
    color: var(--text);
    font-size: var(--small);
    text-decoration: none;
    outline-offset: -2px;
  }

  a:hover {
    background: var(--hover);
  }
</style>
