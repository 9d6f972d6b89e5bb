<script lang="ts">
  import { Clock } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Icon from '../../ui/Icon.svelte'
  import type { TypedCommand } from '../messages/command'
  import { toMessageText } from '../messages/edit.svelte'
  import type { Timeline, Workspace } from '../model/types'
  import { loadPreview, type Preview } from './preview'
  import { splitRecipient } from './reminders'
  import { timeText } from './time-strings'
  import TimePicker from './TimePicker.svelte'

  interface Props {
    workspace: Workspace
    timeline: Timeline
    command: TypedCommand
    /** The error that the composer shows for this draft. */
    failure: string
    /** Called after the picker has set the time and cleared the draft. */
    ondone: () => void
  }

  /** Shows the time that `/remind` or `/dnd` would set, and offers a picker if the server refuses it. */
  let { workspace, timeline, command, failure, ondone }: Props = $props()

  const debounceMs = 300
  const { name, text } = $derived(command)
  const zone = $derived(workspace.me.timeZone)
  const target = $derived(splitRecipient(toMessageText(text, workspace)))
  let preview = $state.raw<Preview>()
  let stale = $state(false)
  let picking = $state(false)

  $effect(() => {
    void zone
    const request = new AbortController()
    const load = loadPreview.bind(null, workspace, name, text, request.signal)
    stale = true
    const timer = setTimeout(async () => {
      const loaded = await load()
      if (request.signal.aborted) return
      preview = loaded
      stale = false
    }, debounceMs)
    return () => {
      clearTimeout(timer)
      request.abort()
    }
  })
</script>

<div aria-live="polite" aria-busy={stale}>
  {#if preview}
    <div class="preview">
      {#if 'time' in preview}
        <Icon icon={Clock} size={16} />
        <p>
          <strong class={{ stale }}>{preview.time}</strong>
          {#if preview.text}<span class="cut" dir="auto">{preview.text}</span>{/if}
        </p>
      {:else}
        {#if !failure}<Icon icon={Clock} size={16} />
          <p>{preview.refusal}</p>{/if}
        {#if target}<Button small onclick={() => (picking = true)}>{timeText.chooseTime}</Button>{/if}
      {/if}
    </div>
  {/if}
</div>
{#if picking}
  <TimePicker
    {workspace}
    {timeline}
    reminder={name === 'remind' ? target : undefined}
    {ondone}
    onclose={() => (picking = false)}
  />
{/if}

<style>
  .preview {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: var(--s2);
    padding: var(--s1) var(--s1) var(--s2);
    color: var(--quiet);
    font-size: var(--small);
  }

  p {
    flex: 1 1 12rem;
    min-width: 0;
    overflow-wrap: anywhere;
  }

  strong:not(.stale) {
    color: var(--accent);
  }

  span {
    display: block;
  }
</style>
