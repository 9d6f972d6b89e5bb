<script lang="ts">
  import { untrack } from 'svelte'
  import Field from '../../ui/Field.svelte'
  import Notice from '../../ui/Notice.svelte'
  import { toast } from '../../ui/toasts.svelte'
  import Avatar from '../Avatar.svelte'
  import ChannelIcon from '../ChannelIcon.svelte'
  import { isComposing } from '../keyboard'
  import { maxLength, toMessageText } from '../messages/edit.svelte'
  import MessageDialog from '../messages/MessageDialog.svelte'
  import MessageField from '../messages/MessageField.svelte'
  import type { Message, User, Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { plain } from '../plain'
  import { t } from '../t'
  import Card from './Card.svelte'
  import { accessWarning, recipients, type Recipient } from './recipients'
  import { s } from './strings'

  /** Posts a link to a message in another conversation. It copies none of the message's text. */
  let { workspace, message, onclose }: { workspace: Workspace; message: Message; onclose: () => void } = $props()
  const nav = getNavigation()
  const id = $props.id()

  let query = $state('')
  let people = $state.raw<readonly User[]>([])
  let chosen = $state.raw<Recipient>()
  let comment = $state('')
  let list = $state<HTMLElement>()

  const name = $derived(query.trim().replace(/^[@#]/, ''))
  const matches = $derived(recipients(workspace, name, people))
  /** The chosen conversation stays in the list, so that the user always sees where the message goes. */
  const options = $derived(chosen && !matches.some((r) => r.key === chosen?.key) ? [chosen, ...matches] : matches)
  const source = $derived(workspace.channel(message.channelId))
  const warning = $derived(source && chosen ? accessWarning(source, chosen) : '')
  const channelId = $derived(chosen?.channel?.id ?? '')
  const link = $derived(nav.linkTo(message))
  const commentMax = $derived(maxLength - link.length - 1)

  $effect(() => {
    const text = name
    let canceled = false
    people = []
    if (text)
      untrack(() => workspace.find(text, { kinds: ['person'], limit: 4 })).then(
        (found) => canceled || (people = found.users),
        () => undefined,
      )
    return () => void (canceled = true)
  })

  /** Enter and Arrow Down choose the first match and move to the list. */
  function onKeydown(event: KeyboardEvent) {
    if ((event.key !== 'Enter' && event.key !== 'ArrowDown') || isComposing(event)) return
    event.preventDefault()
    const [first] = matches
    if (!first) return
    list?.querySelector<HTMLElement>(`[value="${first.key}"]`)?.focus()
    chosen = first
  }

  async function forward() {
    if (!chosen) return
    const { channel, users, label } = chosen
    const text = `${toMessageText(comment, workspace)}\n${link}`.trimStart()
    const others = users.map((user) => user.id).filter((id) => id !== workspace.me.id)
    workspace.post((channel ?? (await workspace.openDirect(others))).id, text)
    toast(s.forwardedTo(label))
  }
</script>

<MessageDialog
  outgoing={{ workspace, channelId, text: comment }}
  title={s.forwardMessage}
  action={t.forward}
  disabled={!chosen || comment.length > commentMax}
  onsubmit={forward}
  {onclose}
>
  <Field label={s.findConversation} autofocus bind:value={query} onkeydown={onKeydown} />
  <div role="radiogroup" aria-label={s.conversations} bind:this={list}>
    {#each options as option (option.key)}
      <label>
        <input
          type="radio"
          name={id}
          value={option.key}
          checked={option.key === chosen?.key}
          onchange={() => (chosen = option)}
        />
        <span class="icon" aria-hidden="true">
          {#if option.channel}<ChannelIcon channel={option.channel} />
          {:else if option.users[0]}<Avatar user={option.users[0]} size={22} />{/if}
        </span>
        <bdi class="cut">{option.channel?.name ?? option.label}</bdi>
      </label>
    {/each}
  </div>
  {#if matches.length === 0}<p class="none" role="status">{s.noConversation}</p>{/if}
  {#if warning}<Notice kind="warn">{warning}</Notice>{/if}
  <MessageField {workspace} {channelId} label={s.comment} limit={commentMax} bind:value={comment} />
  <Card label={s.quotedFrom(message.author.label)}>
    <b><bdi>{message.author.label}</bdi></b>
    <p class="original" dir="auto">{message.deleted ? t.deletedMessage : plain(message, workspace)}</p>
  </Card>
</MessageDialog>

<style>
  label {
    display: flex;
    align-items: center;
    gap: var(--s2);
    min-height: var(--control);
    padding: 0 var(--s2);
    border-radius: var(--round);
    cursor: pointer;
  }

  label:hover {
    background: var(--hover);
  }

  label:has(:checked) {
    background: var(--selected);
  }

  input {
    flex: none;
    margin: 0;
    accent-color: var(--accent);
  }

  .icon {
    display: grid;
    flex: none;
    place-items: center;
    width: 1.5rem;
  }

  .none {
    color: var(--quiet);
  }

  .original {
    max-height: 3lh;
    overflow: hidden;
  }
</style>
