<script lang="ts">
  import Emoji from '../emoji/Emoji.svelte'
  import { linkedMessage, linkTarget } from '../model/message-links'
  import { findImported, parseSlackLink } from '../model/slack-links'
  import type { Inline } from '../model/types'
  import { isOwnId, lineText } from '../model/body'
  import { isGroupId } from '../model/groups.svelte'
  import { getNavigation, inPage } from '../navigation.svelte'
  import { t } from '../t'
  import Line from './Line.svelte' // oxlint-disable-line import/no-cycle -- renders itself recursively

  /** Renders inline message content. All strings are inserted as text, never as HTML. */
  let { content, inLink = false }: { content: readonly Inline[]; inLink?: boolean } = $props()
  const nav = getNavigation()

  /** Removes direction overrides from a link's text, where they could disguise the address. */
  const shown = (text: string) => (inLink ? text.replace(/\p{Bidi_Control}/gu, '') : text)

  const user = (id: string, label: string) => {
    const known = id ? nav.workspace?.user(id) : undefined
    if (known?.known) return known.label
    // The label of a user who is missing says so, and is empty until the lookup ends.
    return label || (isOwnId(id) ? known?.label || '…' : id)
  }

  const isOwn = (href: string) => !!nav.workspace && !!linkTarget(href, nav.workspace)

  const isMessageUrl = (link: Extract<Inline, { type: 'link' }>) =>
    !!nav.workspace && !!linkedMessage(link.href, nav.workspace) && lineText(link.content) === link.href

  /** Opens a link to this workspace, or the imported copy of what a link to Slack names, in place. */
  async function follow(event: MouseEvent, href: string) {
    const { workspace } = nav
    if (!workspace || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return
    const own = linkTarget(href, workspace)
    const slack = parseSlackLink(href)
    if (!own && !slack) return
    event.preventDefault()
    const target = slack ? await findImported(workspace.api, slack).catch(() => undefined) : own
    if (target) nav.openMessage(target, workspace)
    else window.open(href, '_blank', 'noopener,noreferrer')
  }
</script>

<!-- prettier-ignore -->
{#each content as part, i (i)}{#if part.type === 'text'}{#if part.hit}<mark>{shown(part.text)}</mark>{:else}{shown(part.text)}{/if}
{:else if part.type === 'code'}<code dir="ltr" class={{ hit: part.hit }}>{shown(part.text)}</code>
{:else if part.type === 'bold'}<strong><Line content={part.content} {inLink} /></strong>
{:else if part.type === 'italic'}<em><Line content={part.content} {inLink} /></em>
{:else if part.type === 'struck'}<s><Line content={part.content} {inLink} /></s>
{:else if part.type === 'link'}<a dir="auto" class={{ own: isOwn(part.href) }} href={part.href} target="_blank" rel="noopener noreferrer" onclick={(event) => follow(event, part.href)}>{#if isMessageUrl(part)}{t.linkedMessage}{:else}<Line content={part.content} inLink />{/if}</a>{#if part.address}<span class="address">&nbsp;<bdi dir="ltr">({part.address})</bdi></span>{/if}
{:else if part.type === 'person' && isGroupId(part.id)}{const group = $derived(nav.workspace?.groups?.get(part.id))}<button class={['called', { me: group?.is_member, hit: part.hit }]} disabled={!group || nav.workspace?.me.guest} aria-haspopup="dialog" onclick={(event) => group && (nav.overlay = { kind: 'group', group, anchor: event.currentTarget })}>@{group?.handle ?? (part.label || '…')}</button>
{:else if part.type === 'person'}<button class={['called', { me: part.id === nav.workspace?.me.id, hit: part.hit }]} disabled={!part.id} aria-haspopup="dialog" onclick={(event) => nav.workspace && nav.showUser(nav.workspace.user(part.id), event.currentTarget)}>@{user(part.id, part.label)}</button>
{:else if part.type === 'everyone'}<span class={['called', 'me', { hit: part.hit }]}>{part.text}</span>
{:else if part.type === 'channel'}{const name = $derived(nav.workspace?.channel(part.id)?.name || part.label)}{#if part.id && name}<a class={['called', { hit: part.hit }]} href={nav.href({ channelId: part.id })} onclick={inPage(() => nav.openChannel(part.id))}>#{name}</a>{:else}<span class={['called', { hit: part.hit }]}>#{part.label || t.privateChannel}</span>{/if}
{:else if part.type === 'emoji'}<Emoji name={part.name} labeled />{/if}{/each}

<style>
  code {
    padding: 0.1em 0.3em;
    border: 1px solid var(--line);
    border-radius: 4px;
    background: var(--side);
    overflow-wrap: anywhere;
    box-decoration-break: clone;
  }

  .called {
    text-decoration: none;
    unicode-bidi: plaintext;
    padding: 0 0.15em;
    border: 0;
    border-radius: 4px;
    background: var(--accent-soft);
    color: var(--accent);
    font-weight: 550;
    text-align: start;
  }

  button {
    cursor: pointer;
    user-select: text;
  }

  button:hover {
    text-decoration: underline;
  }

  .me {
    background: var(--warn-soft);
    color: var(--warn);
  }

  /* A link to a channel ends in a long ID. */
  .own {
    display: inline-block;
    max-width: min(100%, 20rem);
    overflow: hidden;
    text-overflow: ellipsis;
    vertical-align: bottom;
    white-space: nowrap;
  }

  .address {
    color: var(--quiet);
    font-size: var(--small);
    overflow-wrap: anywhere;
  }

  mark,
  .hit {
    border-radius: 3px;
    background: var(--found);
    color: var(--on-found);
  }
</style>
