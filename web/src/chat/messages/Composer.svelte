<script lang="ts">
  import { SendHorizontal } from 'lucide'
  import { onMount } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Checkbox from '../../ui/Checkbox.svelte'
  import Notice from '../../ui/Notice.svelte'
  import { toast } from '../../ui/toasts.svelte'
  import { appsUi } from '../apps/lazy.svelte'
  import { channelLabel } from '../channels'
  import DropTarget from '../files/DropTarget.svelte'
  import Uploads from '../files/Uploads.svelte'
  import { filesPerMessage } from '../model/file-types'
  import type { Timeline, Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import SendLater from '../scheduled/SendLater.svelte'
  import { t } from '../t'
  import { parseCommand, type TypedCommand } from './command'
  import { commandText } from './command-strings'
  import { maxLength, toMessageText } from './edit.svelte'
  import Editor from './Editor.svelte'
  import { everyoneMention } from './mentions'
  import NonMembers from './NonMembers.svelte'

  interface Props {
    workspace: Workspace
    channelId: string
    timeline: Timeline
    /** The placeholder and accessible name of the input. */
    label: string
    /** If set, a checkbox with this label also sends the reply to the channel. */
    broadcastLabel?: string
    onpost: () => void
    /** Called on Arrow Up in an empty input, to edit the user's last message or, with Shift, to focus the list. */
    onup: (edit: boolean) => void
  }

  let { workspace, channelId, timeline, label, broadcastLabel, onpost, onup }: Props = $props()
  const nav = getNavigation()

  /** The member count above which a mention of everyone needs confirmation. */
  const manyRecipients = 5

  let editor = $state<Editor>()
  let broadcast = $state(false)
  /** The name of the command that awaits its response. */
  let running = $state('')
  /** Why the last command failed. Typing or sending clears it. */
  let failure = $state('')
  const { attachments } = $derived(timeline)
  const apps = $derived(appsUi(workspace))
  const command = $derived(parseCommand(timeline.draft))
  const blocked = $derived(attachments.items.some(({ state }) => state === 'failed' || state === 'interrupted'))
  const empty = $derived(timeline.draft.trim() === '' && attachments.items.length === 0)
  const sendable = $derived(!empty && !blocked && !attachments.waiting && timeline.draft.length <= maxLength)

  export function focus() {
    editor?.focus()
  }

  onMount(() => {
    if (!matchMedia('(pointer: coarse)').matches) focus()
  })

  function attach(files: File[]) {
    if (attachments.add(files) > 0) toast(t.tooManyFiles(filesPerMessage), { bad: true })
    focus()
  }

  function submit() {
    if (!sendable) return
    failure = ''
    if (!command) confirmMention(post)
    else if (attachments.items.length > 0) failure = commandText.noFiles
    else if (/^(me|shrug)$/.test(command.name)) confirmMention(run.bind(null, command))
    else void run(command)
  }

  /** Runs the draft as a command. If that fails for any reason, the draft returns to the input. */
  async function run(typed: TypedCommand) {
    const [target, draft] = [timeline, timeline.draft]
    const context = { nav, workspace, channelId, timeline, broadcast: broadcast && !!broadcastLabel }
    target.draft = ''
    running = typed.name
    onpost()
    focus()
    const error = await import('../commands/run').then(
      ({ runCommand }) => runCommand(context, typed),
      () => commandText.offline(typed.name),
    )
    running = ''
    if (!error) {
      broadcast = false
      return
    }
    target.draft = `${draft}\n${target.draft}`.trimEnd()
    if (editor) failure = error
    else toast(error, { bad: true })
  }

  /** Calls `send`, after a confirmation if the draft notifies many members. */
  function confirmMention(send: () => unknown) {
    const channel = workspace.channel(channelId)
    const mention = everyoneMention(timeline.draft)
    if (!mention || !channel || channel.direct || channel.memberCount <= manyRecipients) return void send()
    const text = t.confirmEveryone(mention, channel.memberCount - 1, channelLabel(channel))
    nav.confirm({ title: t.notifyEveryone, text, action: t.send, run: async () => void send() })
  }

  function post() {
    // Uploads can finish after this component is gone, so the callback must not read its props.
    const [target, done] = [timeline, onpost]
    const text = toMessageText(target.draft, workspace)
    const options = { broadcast: broadcast && !!broadcastLabel }
    attachments.sendWhenReady((files) => {
      target.post(text, { ...options, files })
      target.draft = ''
      broadcast = false
      if (editor) done()
    })
    focus()
  }

  function onscheduled() {
    broadcast = false
    focus()
  }

  function onInput() {
    failure = ''
    attachments.stopWaiting()
    if (!timeline.draft.startsWith('/')) timeline.typing()
  }

  function onKeydown(event: KeyboardEvent) {
    if (event.key !== 'ArrowUp' || event.altKey || timeline.draft !== '') return
    event.preventDefault()
    onup(!event.shiftKey)
  }

  const note = $derived.by(() => {
    if (running) return commandText.running(running)
    if (attachments.waiting) return t.sendsAfterUpload
    if (blocked) return t.uploadBlocksSending
    if (timeline.typists.length > 0) return t.typing(timeline.typists.map((user) => user.label))
    if (timeline.botStatus) return timeline.botStatus
    const [user, ...others] = workspace.channel(channelId)?.users ?? []
    return others.length === 0 && user?.presence === 'dnd' && user.id !== workspace.me.id ? t.hasPaused(user.label) : ''
  })
</script>

<div class="composer">
  {#if timeline.nonMembers.length > 0}<NonMembers {workspace} {channelId} {timeline} />{/if}
  {#if failure}<div class="failure"><Notice kind="bad">{failure}</Notice></div>{/if}
  <Editor
    bind:this={editor}
    bind:value={timeline.draft}
    {workspace}
    {channelId}
    {label}
    commands
    onsubmit={submit}
    oninput={onInput}
    onfiles={attach}
    onkeydown={onKeydown}
  >
    {#snippet options()}
      {#if attachments.items.length > 0}<Uploads uploads={attachments.items} onaction={focus} />{/if}
      {#if broadcastLabel}<div class="broadcast"><Checkbox label={broadcastLabel} bind:checked={broadcast} /></div>{/if}
    {/snippet}
    {#if apps}<apps.ShortcutMenu {workspace} />{/if}
    <Button
      kind={sendable ? 'primary' : 'plain'}
      small
      icon={SendHorizontal}
      label={t.send}
      disabled={!sendable}
      onclick={submit}
    />
    <SendLater
      {workspace}
      {channelId}
      {timeline}
      broadcast={broadcast && !!broadcastLabel}
      confirm={confirmMention}
      {onscheduled}
    />
  </Editor>
  <p class="typing cut" aria-live="off">
    {#if command}
      {#await import('../commands/Usage.svelte') then { default: Usage }}
        <Usage {workspace} name={command.name} />
      {:catch}{note}{/await}
    {:else}{note}{/if}
  </p>
  <DropTarget ondrop={attach} />
</div>

<style>
  .composer {
    flex: none;
    padding: 0 var(--s4);
  }

  .failure {
    padding-bottom: var(--s2);
  }

  .broadcast {
    padding: var(--s1) var(--s3) var(--s2);
    color: var(--quiet);
    font-size: var(--small);
  }

  .typing {
    height: 1.5rem;
    padding: 0 var(--s1);
    color: var(--quiet);
    font-size: var(--tiny);
    line-height: 1.5rem;
  }

  @media (max-width: 47.99rem) {
    .composer {
      padding: 0 var(--s2);
    }
  }
</style>
