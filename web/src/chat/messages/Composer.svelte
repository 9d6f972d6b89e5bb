<script lang="ts">
  import { SendHorizontal } from 'lucide'
  import { onMount } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Checkbox from '../../ui/Checkbox.svelte'
  import Notice from '../../ui/Notice.svelte'
  import { toast } from '../../ui/toasts.svelte'
  import { appsUi } from '../apps/lazy.svelte'
  import DropTarget from '../files/DropTarget.svelte'
  import Uploads from '../files/Uploads.svelte'
  import { filesPerMessage } from '../model/file-types'
  import { quoteLine } from '../model/message-links'
  import type { Thread, Timeline, Workspace } from '../model/types'
  import LoadFailed from '../LoadFailed.svelte'
  import { getNavigation } from '../navigation.svelte'
  import SendLater from '../scheduled/SendLater.svelte'
  import { t } from '../t'
  import { checkMembers, confirmMention, postedBy, refusalOf, type Outgoing } from './checks'
  import { parseCommand, parseReaction, type TypedCommand } from './command'
  import { commandText } from './command-strings'
  import { maxLength, toMessageText } from './edit.svelte'
  import Editor from './Editor.svelte'
  import { pickedNamesOf } from './picked.svelte'

  interface Props {
    workspace: Workspace
    channelId: string
    timeline: Timeline
    /** The placeholder and accessible name of the input. */
    label: string
    /** If set, a checkbox with this label also sends the reply to the channel. */
    broadcastLabel?: string
    onpost?: () => void
    /** Called on Arrow Up in an empty input, to edit the user's last message or, with Shift, to focus the list. */
    onup?: (edit: boolean) => void
  }

  let { workspace, channelId, timeline, label, broadcastLabel, onpost, onup }: Props = $props()
  const nav = getNavigation()

  let editor = $state<Editor>()
  /** The name of the command that awaits its response. */
  let running = $state('')
  /** Why the last command failed or the draft was refused. Typing or sending clears it. */
  let failure = $state('')
  const { attachments } = $derived(timeline)
  const broadcast = $derived(!!broadcastLabel && timeline.broadcast)
  const apps = $derived(appsUi(workspace))
  /** The draft starts with the link to a quoted message, which is shown as a card and not in the input. */
  const quote = $derived(quoteLine(timeline.draft, workspace))
  const input = $derived(timeline.draft.slice(quote.length))
  const command = $derived(parseCommand(input))
  const blocked = $derived(attachments.items.some(({ state }) => state === 'failed' || state === 'interrupted'))
  const empty = $derived(timeline.draft.trim() === '' && attachments.items.length === 0)
  const sendable = $derived(!empty && !blocked && timeline.draft.length <= maxLength)

  /** Returns the IDs of the other users who have written here, most recent first. */
  function participants(): string[] {
    const { root } = timeline as Partial<Thread>
    const messages = [...(root ? [root] : []), ...timeline.items.slice(-100)].reverse()
    return [...new Set(messages.filter((m) => !m.mine).map((m) => m.author.id))]
  }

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
    failure = refusalOf(outgoing())
    if (failure) return
    const emoji = attachments.items.length === 0 && parseReaction(timeline.draft)
    if (emoji) void react(emoji)
    else if (command && quote) failure = commandText.notHere
    else if (command && attachments.items.length > 0) failure = commandText.noFiles
    else confirmMention(nav, outgoing(), command ? run.bind(null, command) : post)
  }

  /** Runs the draft as a command. If that fails for any reason, the draft returns to the input. */
  async function run(typed: TypedCommand) {
    const [target, draft] = [timeline, timeline.draft]
    const context = { nav, workspace, channelId, timeline, broadcast }
    target.draft = ''
    running = typed.name
    onpost?.()
    focus()
    const error = await import('../commands/run').then(
      ({ runCommand }) => runCommand(context, typed),
      () => commandText.offline(typed.name),
    )
    running = ''
    if (!error) {
      const posted = postedBy(typed, context.workspace, context.channelId)
      checkMembers(posted, posted.channelId === context.channelId ? target : undefined)
      target.broadcast = false
      return
    }
    target.draft = `${draft}\n${target.draft}`.trimEnd()
    if (editor) failure = error
    else toast(error, { bad: true })
  }

  async function react(emoji: string) {
    const [target, draft] = [timeline, timeline.draft]
    target.draft = ''
    failure = await import('./react').then(({ reactToLatest }) => reactToLatest(nav.app, target, emoji), String)
    if (failure) target.draft ||= draft
  }

  /** Returns the message that sending the draft posts. */
  const outgoing = () => (command ? postedBy(command, workspace, channelId) : { workspace, channelId, text: input })

  /** The message that is being scheduled. */
  let scheduled: Outgoing

  function confirmSchedule(schedule: () => void) {
    scheduled = outgoing()
    failure = command && quote ? commandText.notHere : refusalOf(scheduled)
    if (!failure) confirmMention(nav, scheduled, schedule)
  }

  function setQuote(link: string) {
    timeline.draft = link ? `${link}\n${input}` : input
    failure = ''
    focus()
  }

  /** Receives the link from the Quote action of a message. */
  const acceptQuotes = (element: HTMLElement) =>
    element.addEventListener('quote', (e) => setQuote((e as CustomEvent<string>).detail))

  function post() {
    timeline.post(toMessageText(timeline.draft, workspace), { broadcast, attach: true })
    timeline.draft = ''
    timeline.broadcast = false
    onpost?.()
    focus()
  }

  function onscheduled() {
    checkMembers(scheduled)
    reset()
  }

  function reset() {
    failure = ''
    focus()
  }

  function onInput() {
    failure = ''
    if (!/^[/／]/.test(input)) timeline.typing()
  }

  function onKeydown(event: KeyboardEvent) {
    if (event.key !== 'ArrowUp' || event.altKey || timeline.draft !== '') return
    event.preventDefault()
    onup?.(!event.shiftKey)
  }

  const note = $derived.by(() => {
    if (running) return commandText.running(running)
    if (blocked) return t.uploadBlocksSending
    if (timeline.typists.length > 0) return t.typing(timeline.typists.map((user) => user.label))
    if (timeline.botStatus) return timeline.botStatus
    const [user, ...others] = workspace.channel(channelId)?.users ?? []
    return others.length === 0 && user?.presence === 'dnd' && user.id !== workspace.me.id ? t.hasPaused(user.label) : ''
  })
</script>

<div class="composer" {@attach acceptQuotes}>
  {#if timeline.nonMembers.length > 0}
    {#await import('./NonMembers.svelte') then { default: NonMembers }}
      <NonMembers {workspace} {channelId} {timeline} />
    {:catch}<LoadFailed />{/await}
  {/if}
  {#if quote}
    {#await import('../previews') then { Quote }}
      <Quote {workspace} href={quote.trim()} onremove={() => setQuote('')} />
    {:catch}{t.linkedMessage}{/await}
  {/if}
  {#if failure}<div class="failure"><Notice kind="bad">{failure}</Notice></div>{/if}
  {#if command?.text && /^(remind|dnd)$/.test(command.name)}
    {#await import('../commands/TimePreview.svelte') then { default: TimePreview }}
      <TimePreview {workspace} {timeline} {command} {failure} ondone={reset} />
    {:catch}<!-- The command works without its preview. -->{/await}
  {/if}
  {#await import('../scheduled/Waiting.svelte').catch(() => undefined) then waiting}
    {#if waiting}<waiting.default {workspace} {channelId} {timeline} />{/if}
  {/await}
  <Editor
    bind:this={editor}
    bind:value={() => input, (text) => (timeline.draft = quote + text)}
    limit={maxLength - quote.length}
    {workspace}
    {channelId}
    {label}
    commands
    names={pickedNamesOf(timeline)}
    {participants}
    onsubmit={submit}
    oninput={onInput}
    onfiles={attach}
    onkeydown={onKeydown}
  >
    {#snippet options()}
      {#if attachments.items.length > 0}<Uploads uploads={attachments.items} onaction={focus} />{/if}
      {#if broadcastLabel}<div class="broadcast">
          <Checkbox label={broadcastLabel} bind:checked={timeline.broadcast} />
        </div>{/if}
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
    <SendLater {workspace} {channelId} {timeline} {broadcast} confirm={confirmSchedule} {onscheduled} />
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
