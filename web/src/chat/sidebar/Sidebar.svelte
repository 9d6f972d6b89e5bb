<script lang="ts">
  import { Plus, Search, Settings, SquarePen, UserPlus } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Empty from '../../ui/Empty.svelte'
  import Icon from '../../ui/Icon.svelte'
  import Menu from '../../ui/Menu.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { goTo, signInPath } from '../auth/location'
  import { markAllRead } from '../channels'
  import { focusRow } from '../focus'
  import { may, mayCreateChannels } from '../model/permissions'
  import LoadFailed from '../LoadFailed.svelte'
  import { getNavigation } from '../navigation.svelte'
  import type { Workspace } from '../model/types'
  import { permissionText } from '../permission-strings'
  import { unsubscribe } from '../push'
  import Resizer from '../Resizer.svelte'
  import { keepScroll } from '../scroll'
  import Status from '../Status.svelte'
  import { t } from '../t'
  import AccountMenu from './AccountMenu.svelte'
  import { contextMenu } from '../context-menu'
  import OffscreenUnread from './OffscreenUnread.svelte'
  import Row from './Row.svelte'
  import Section from './Section.svelte'
  import { listSections, type Offscreen } from './sections'
  import Views from './Views.svelte'

  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()

  const mac = navigator.platform.startsWith('Mac')

  // The parent recreates this component when the workspace changes.
  // svelte-ignore state_referenced_locally
  const scroll = keepScroll(`${workspace.id} sidebar`)
  const sections = $derived(listSections(workspace))
  const components = $state<Record<string, Offscreen | null>>({})
  const offscreen = $derived(sections.flatMap(({ id }) => components[id] ?? []))
  /** The row or heading whose menu is open. */
  let anchor = $state<HTMLElement>()
  const openMenu = (element: HTMLElement) => (anchor = element)

  const { admin, guest } = $derived(workspace.me)
  const browse = $derived({ label: t.browseChannels, onselect: () => (nav.dialog = 'browse') })
  const create = $derived({ label: t.newChannel, onselect: () => (nav.dialog = 'create') })
  const adminItems = $derived([
    { label: t.invitePeople, onselect: () => (nav.dialog = 'invite') },
    { label: t.manageMembers, onselect: () => nav.openAdmin('members') },
    { label: t.workspaceSettings, onselect: () => nav.openAdmin('settings') },
    'line' as const,
  ])

  const memberItems = $derived([
    ...(may(workspace, 'invite')
      ? [{ label: permissionText.invitations, onselect: () => nav.openAdmin('invitations') }]
      : []),
    ...(may(workspace, 'manage_groups')
      ? [{ label: permissionText.groups, onselect: () => nav.openAdmin('groups') }]
      : []),
  ])

  function signOut() {
    const ws = workspace
    // Removing the device needs the session, so it comes first.
    const run = () => unsubscribe(ws).finally(() => nav.app.signOut(ws.id))
    nav.confirm({ title: t.signOut, text: t.confirmSignOut(ws.name), action: t.signOut, run })
  }
</script>

<section class="side" aria-label={workspace.name}>
  <header>
    <svelte:element this={nav.phone ? 'h1' : 'h2'} class="title cut" dir="auto" title={workspace.name}>
      {workspace.name}
    </svelte:element>
    <Menu
      icon={Settings}
      label={t.menu}
      align="end"
      items={[
        { label: t.markAllRead, onselect: () => markAllRead(nav) },
        'line',
        ...(admin ? adminItems : memberItems),
        { label: t.preferences, onselect: () => (nav.dialog = 'preferences') },
        { label: t.notify, onselect: () => (nav.dialog = 'notifications') },
        ...(guest ? [] : [browse]),
        { label: t.keys, onselect: () => (nav.dialog = 'keys') },
        'line',
        { label: t.addWorkspace, onselect: () => goTo(signInPath) },
        { label: t.signOut, onselect: signOut },
      ]}
    />
    <Button kind="plain" icon={SquarePen} label={t.newMessage} onclick={() => (nav.dialog = 'direct')} />
  </header>

  <button class="find" onclick={() => (nav.dialog = 'switcher')}>
    <Icon icon={Search} size={16} />
    <span class="cut">{t.jumpTo}</span>
    {#if !nav.phone}<kbd>{mac ? '⌘' : 'Ctrl'} K</kbd>{/if}
  </button>

  {#if nav.phone}<Status {workspace} />{/if}

  <OffscreenUnread sections={offscreen} above />
  <!-- svelte-ignore a11y_no_static_element_interactions -->
  <div
    class="lists"
    onkeydown={focusRow}
    {@attach scroll}
    {@attach contextMenu('[data-channel], [data-section]', openMenu)}
  >
    <Views {workspace} />
    {#each sections as section (section.id)}
      <Section bind:this={components[section.id]} {workspace} {section} onmenu={openMenu}>
        {#if section.id === 'directs'}
          <Button kind="plain" small icon={Plus} label={t.startConversation} onclick={() => (nav.dialog = 'direct')} />
        {:else if section.id === 'channels' && !guest}
          <Menu
            icon={Plus}
            label={t.addChannel}
            align="end"
            small
            items={mayCreateChannels(workspace) ? [browse, create] : [browse]}
          />
        {/if}
      </Section>
      {#if section.id === 'channels' && workspace.channels.length === 0}
        {#if workspace.channelsLoaded}
          <Empty title={t.noChannels}>
            {#if guest}{t.guestNoChannels}{:else}<Button onclick={browse.onselect}>{t.browseChannels}</Button>{/if}
          </Empty>
        {:else}
          <Progress label={t.loading} />
        {/if}
      {/if}
    {/each}
    {#if may(workspace, 'invite')}
      <Row label={t.invitePeople} onclick={() => (nav.dialog = 'invite')}>
        <Icon icon={UserPlus} size={16} />{t.invitePeople}
      </Row>
    {/if}
  </div>

  <OffscreenUnread sections={offscreen} />
  {#await import('../people/TimeZoneNotice.svelte') then { default: TimeZoneNotice }}
    <TimeZoneNotice {workspace} />
  {:catch}<!-- The notice appears after the next reload. -->{/await}
  {#await import('./NotificationOffer.svelte') then { default: NotificationOffer }}
    <NotificationOffer {workspace} />
  {:catch}<!-- The offer appears after the next reload. -->{/await}
  <AccountMenu {workspace} />
  {#if !nav.phone}<Resizer property="--sidebar" label={t.resizeSidebar} edge="end" min={200} max={480} />{/if}
  {#each anchor ? [anchor] : [] as opened (opened)}
    {#await import('./ItemMenu.svelte') then { default: ItemMenu }}
      <ItemMenu {workspace} anchor={opened} onclose={() => (anchor = undefined)} />
    {:catch}<LoadFailed onclose={() => (anchor = undefined)} />{/await}
  {/each}
</section>

<style>
  .side {
    position: relative;
    --under: var(--side);
    display: flex;
    flex: 1;
    flex-direction: column;
    min-width: 0;
  }

  header {
    display: flex;
    align-items: center;
    min-height: 3.25rem;
    padding-inline: var(--s4) var(--s2);
  }

  .find {
    display: flex;
    flex: none;
    align-items: center;
    gap: var(--s2);
    min-height: var(--control);
    margin: 0 var(--s3) var(--s2);
    padding: 0 var(--s2);
    border: 1px solid var(--line);
    border-radius: var(--round);
    background: var(--page);
    color: var(--quiet);
    font-size: var(--small);
    text-align: start;
    cursor: pointer;
  }

  .find:hover {
    border-color: var(--edge);
  }

  .find span {
    flex: 1;
  }

  kbd {
    font-size: 0.6875rem;
  }

  .lists {
    flex: 1;
    min-height: 0;
    padding: 0 var(--s2) var(--s4);
    overflow: hidden auto;
    /* Keeps the focused row clear of the buttons that count off-screen messages. */
    scroll-padding-block: 4.5rem;
    /* A long press opens a menu, and must not select text. */
    -webkit-user-select: none;
    user-select: none;
  }

  .title {
    flex: 1;
    font-size: var(--large);
  }
</style>
