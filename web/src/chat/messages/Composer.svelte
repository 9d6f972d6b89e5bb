<script lang="ts">
  import { SendHorizontal } from 'lucide'
  import { onMount } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Checkbox from '../../ui/Checkbox.svelte'
  import type { Timeline, Workspace } from '../model/types'
  import { t } from '../t'
  import { maxLength, toMessageText } from './edit.svelte'
  import Editor from './Editor.svelte'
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

  let editor = $state<Editor>()
  let broadcast = $state(false)
  const sendable = $derived(timeline.draft.trim() !== '' && timeline.draft.length <= maxLength)

  export function focus() {
    editor?.focus()
  }

  onMount(() => {
    if (!matchMedia('(pointer: coarse)').matches) focus()
  })

  function post() {
    if (!sendable) return
    timeline.post(toMessageText(timeline.draft, workspace), { broadcast: broadcast && !!broadcastLabel })
    timeline.draft = ''
    broadcast = false
    focus()
    onpost()
  }

  function onKeydown(event: KeyboardEvent) {
    if (event.key !== 'ArrowUp' || event.altKey || timeline.draft !== '') return
    event.preventDefault()
    onup(!event.shiftKey)
  }

  const note = $derived.by(() => {
    if (timeline.typists.length > 0) return t.typing(timeline.typists.map((user) => user.label))
    const [user, ...others] = workspace.channel(channelId)?.users ?? []
    return others.length === 0 && user?.presence === 'dnd' && user.id !== workspace.me.id ? t.hasPaused(user.label) : ''
  })
</script>

<div class="composer">
  {#if timeline.nonMembers.length > 0}<NonMembers {workspace} {channelId} {timeline} />{/if}
  <Editor
    bind:this={editor}
    bind:value={timeline.draft}
    {workspace}
    {channelId}
    {label}
    onsubmit={post}
    oninput={() => timeline.typing()}
    onkeydown={onKeydown}
  >
    {#snippet options()}
      {#if broadcastLabel}<div class="broadcast"><Checkbox label={broadcastLabel} bind:checked={broadcast} /></div>{/if}
    {/snippet}
    <Button
      kind={sendable ? 'primary' : 'plain'}
      small
      icon={SendHorizontal}
      label={t.send}
      disabled={!sendable}
      onclick={post}
    />
  </Editor>
  <p class="typing cut" aria-live="off">{note}</p>
</div>

<style>
  .composer {
    flex: none;
    padding: 0 var(--s4);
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
