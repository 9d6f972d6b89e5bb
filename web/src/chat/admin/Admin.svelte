<script lang="ts">
  import {
    AtSign,
    Blocks,
    BookUser,
    Download,
    Hash,
    KeyRound,
    Lock,
    MailPlus,
    ScrollText,
    Settings2,
    ShieldCheck,
    Upload,
    Users,
  } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Empty from '../../ui/Empty.svelte'
  import Icon from '../../ui/Icon.svelte'
  import BackButton from '../BackButton.svelte'
  import { mayOpenPage } from '../model/permissions'
  import type { Workspace } from '../model/types'
  import { getNavigation, inPage } from '../navigation.svelte'
  import { adminPages, type AdminPage } from '../route'
  import Status from '../Status.svelte'
  import Audit from './audit/Audit.svelte'
  import Channels from './channels/Channels.svelte'
  import Directory from './directory/Directory.svelte'
  import Export from './Export.svelte'
  import Groups from './groups/Groups.svelte'
  import Import from './import/Import.svelte'
  import Integrations from './integrations/Integrations.svelte'
  import Invitations from './invitations/Invitations.svelte'
  import Members from './members/Members.svelte'
  import Permissions from './permissions/Permissions.svelte'
  import Settings from './Settings.svelte'
  import SignIn from './sign-in/SignIn.svelte'
  import { a } from './strings'

  interface Props {
    workspace: Workspace
    page: AdminPage
    /** Reports the page's name for the browser tab. */
    ontitle: (title: string) => void
  }

  /** The frame of the admin pages. It replaces the chat. */
  let { workspace, page, ontitle }: Props = $props()
  const nav = getNavigation()

  const pages = {
    members: { icon: Users, content: Members },
    groups: { icon: AtSign, content: Groups },
    invitations: { icon: MailPlus, content: Invitations },
    channels: { icon: Hash, content: Channels },
    permissions: { icon: ShieldCheck, content: Permissions },
    'sign-in': { icon: KeyRound, content: SignIn },
    directory: { icon: BookUser, content: Directory },
    settings: { icon: Settings2, content: Settings },
    integrations: { icon: Blocks, content: Integrations },
    import: { icon: Upload, content: Import },
    export: { icon: Download, content: Export },
    audit: { icon: ScrollText, content: Audit },
  }
  const allowed = $derived(adminPages.filter((name) => mayOpenPage(workspace, name)))
  const Content = $derived(pages[page].content)

  $effect(() => ontitle(a.pages[page]))
</script>

<div class="admin">
  <header data-region>
    <div class="back">
      <BackButton label={a.backToChat} onclick={() => nav.openWorkspace(workspace)} />
      <bdi class="cut">{workspace.name}</bdi>
    </div>
    {#if allowed.length > 0}
      <nav aria-label={a.administration}>
        {#each allowed as name (name)}
          <a
            href={nav.href({ admin: name })}
            aria-current={name === page ? 'page' : undefined}
            onclick={inPage(() => nav.openAdmin(name))}
            {@attach (link) =>
              void (nav.phone && name === page && link.scrollIntoView({ block: 'nearest', inline: 'center' }))}
          >
            <Icon icon={pages[name].icon} size={16} />{a.pages[name]}
          </a>
        {/each}
      </nav>
    {/if}
  </header>
  {#key page}
    <main>
      <Status {workspace} />
      <div class="page">
        <!-- The heading takes focus, so that Tab continues in the page. -->
        <h1 tabindex="-1" {@attach (heading) => heading.focus()}>{a.pages[page]}</h1>
        {#if allowed.includes(page)}
          <Content {workspace} />
        {:else}
          <Empty icon={Lock} title={a.adminsOnly}><Button onclick={() => nav.back()}>{a.backToChat}</Button></Empty>
        {/if}
      </div>
    </main>
  {/key}
</div>

<style>
  .admin {
    display: grid;
    grid-template: minmax(0, 1fr) / clamp(15rem, 22vw, 18rem) minmax(0, 1fr);
    height: 100dvh;
  }

  header {
    border-inline-end: 1px solid var(--line);
    background: var(--side);
    overflow-y: auto;
  }

  .back {
    display: flex;
    align-items: center;
    gap: var(--s1);
    min-height: 3.25rem;
    padding: 0 var(--s2);
    font-size: var(--large);
    font-weight: var(--strong);
  }

  nav {
    display: grid;
    padding: 0 var(--s2) var(--s2);
  }

  a {
    display: flex;
    align-items: center;
    gap: var(--s2);
    min-height: var(--control);
    padding: 0 var(--s3);
    border-radius: var(--round);
    color: var(--quiet);
    text-decoration: none;
    white-space: nowrap;
    outline-offset: -2px;
  }

  a:hover {
    background: var(--hover);
  }

  a[aria-current] {
    background: var(--selected);
    color: var(--text);
  }

  main {
    position: relative;
    overflow-y: auto;
  }

  .page {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s6);
    max-width: 56rem;
    margin: 0 auto;
    padding: var(--s6) var(--s8) var(--s8);
  }

  h1 {
    outline: none;
  }

  @media (max-width: 47.99rem) {
    .admin {
      grid-template: auto minmax(0, 1fr) / minmax(0, 1fr);
    }

    header {
      border-inline-end: 0;
      border-bottom: 1px solid var(--line);
    }

    nav {
      display: flex;
      overflow-x: auto;
    }

    .page {
      gap: var(--s4);
      padding: var(--s4);
    }
  }
</style>
