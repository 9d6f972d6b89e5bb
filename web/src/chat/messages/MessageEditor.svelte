<script lang="ts">
  import { onMount, tick, untrack } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import type { Message, Problem } from '../model/types'
  import { focusComposer, textInput } from '../focus'
  import LoadFailed from '../LoadFailed.svelte'
  import { getNavigation } from '../navigation.svelte'
  import { permissionText } from '../permission-strings'
  import { t } from '../t'
  import { confirmDelete } from './actions'
  import { addsCommand, checkMembers, confirmMention, refusalOf, type Outgoing } from './checks'
  import { commandText } from './command-strings'
  import { maxLength, type EditSession } from './edit.svelte'
  import Editor from './Editor.svelte'

  let { message, session: current }: { message: Message; session: EditSession } = $props()
  const nav = getNavigation()
  // A request can finish after the user has started to edit another message.
  const session = untrack(() => current)

  let box = $state<HTMLElement>()
  let editor = $state<Editor>()
  let busy = $state(false)
  let problem = $state('')
  const files = $derived(message.files.filter(({ id }) => !session.removed.includes(id)))

  onMount(() => {
    if (session.focused) return
    session.focused = true
    editor?.focus()
    box?.scrollIntoView({ block: 'nearest' })
  })

  $effect(() => session.store())

  async function close() {
    const row = box?.closest('article')
    if (nav.editing === session) nav.editing = undefined
    session.end()
    await tick()
    if (document.activeElement !== document.body) return
    if (session.opener?.isConnected && session.opener.matches(`article, ${textInput}`)) return session.opener.focus()
    // The edit began in a menu. Do not open the on-screen keyboard, though.
    row?.focus()
    if (!matchMedia('(pointer: coarse)').matches) focusComposer()
  }

  function save() {
    if (busy || session.text.length > maxLength) return
    if (session.text === session.original && session.removed.length === 0) return close()
    if (!session.messageText && files.length === 0) return confirmDelete(nav, message)
    const { workspace, text, original: previous } = session
    const outgoing = { workspace, channelId: message.channelId, text, previous }
    problem = addsCommand(outgoing) ? commandText.notHere : refusalOf(outgoing)
    if (!problem) confirmMention(nav, outgoing, () => send(outgoing))
  }

  const isEmpty = (input: HTMLElement) => !(input instanceof HTMLTextAreaElement ? input.value : input.textContent)

  async function send(outgoing: Outgoing) {
    busy = true
    problem = ''
    // Saving can take seconds, and what the user types meanwhile is the next message.
    const composer = session.opener?.matches(textInput) ? session.opener : undefined
    composer?.focus()
    try {
      await message.edit(session.messageText, session.version, session.removed)
      checkMembers(outgoing)
      if (session.text === outgoing.text) await close()
      else Object.assign(session, { original: outgoing.text, version: message.version })
    } catch (err) {
      const { kind, field, message: reason } = err as Problem
      const stale = kind === 'conflict' && message.version !== session.version
      if (stale) session.version = message.version
      const late = kind === 'denied' && field === 'message_id'
      problem = stale ? t.editConflict : late ? permissionText.editWindowClosed : reason
      if (composer?.matches(':focus') && isEmpty(composer)) editor?.focus()
    } finally {
      busy = false
    }
  }

  function removeFile(id: string) {
    session.removed = [...session.removed, id]
    editor?.focus()
  }

  function onKeydown(event: KeyboardEvent) {
    if (event.key !== 'Escape') return
    event.preventDefault()
    void close()
  }
</script>

<div class="edit" bind:this={box}>
  <Editor
    bind:this={editor}
    bind:value={session.text}
    workspace={session.workspace}
    channelId={message.channelId}
    label={t.editMessage}
    onsubmit={save}
    onkeydown={onKeydown}
  >
    <div class="buttons">
      <Button small onclick={close}>{t.cancel}</Button>
      <Button small kind="primary" {busy} disabled={session.text.length > maxLength} onclick={save}>{t.save}</Button>
    </div>
  </Editor>
  {#if files.length > 0}
    {#await import('../previews/EditFiles.svelte') then { default: EditFiles }}
      <EditFiles {files} onremove={removeFile} />
    {:catch}<LoadFailed />{/await}
  {/if}
  {#if problem}<p role="alert">{problem}</p>{/if}
</div>

<style>
  .edit {
    padding: var(--s1) 0 var(--s2);
  }

  .buttons {
    display: flex;
    gap: var(--s1);
  }

  p {
    padding-top: var(--s1);
    color: var(--bad);
    font-size: var(--small);
  }
</style>
