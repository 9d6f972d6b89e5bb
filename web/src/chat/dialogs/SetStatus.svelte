<script lang="ts">
  import { Smile } from 'lucide'
  import { untrack } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Field from '../../ui/Field.svelte'
  import FormDialog from '../../ui/FormDialog.svelte'
  import Icon from '../../ui/Icon.svelte'
  import Select from '../../ui/Select.svelte'
  import Emoji from '../emoji/Emoji.svelte'
  import EmojiPopover from '../messages/EmojiPopover.svelte'
  import type { Workspace } from '../model/types'
  import { t } from '../t'
  import { deadlineOptions, resolveDeadline } from './deadlines'

  let { workspace, onclose }: { workspace: Workspace; onclose: () => void } = $props()

  const initial = untrack(() => workspace.me.status) ?? { text: '', emoji: '', expires: 0 }
  let form = $state({ ...initial, expires: String(initial.expires) })
  let button = $state<HTMLButtonElement>()
  let picking = $state(false)

  const suggestions = [
    { emoji: 'spiral_calendar_pad', text: t.statusMeeting, expires: 'hour' },
    { emoji: 'face_with_thermometer', text: t.statusSick, expires: 'today' },
    { emoji: 'palm_tree', text: t.statusVacation, expires: '0' },
    { emoji: 'house_with_garden', text: t.statusRemote, expires: 'today' },
  ]

  function save() {
    const status = { text: form.text.trim(), emoji: form.emoji, expires: resolveDeadline(form.expires) }
    return workspace.account.setStatus(status.text || status.emoji ? status : undefined)
  }
</script>

<FormDialog title={t.setStatus} action={t.save} onsubmit={save} {onclose}>
  <input type="hidden" value={form.emoji} />
  <div class="status">
    <Field label={t.status} autofocus maxlength={100} placeholder={t.statusHint} bind:value={form.text} />
    <Button
      label={t.emoji}
      aria-haspopup="dialog"
      aria-expanded={picking}
      bind:element={button}
      onclick={() => (picking = !picking)}
    >
      {#if form.emoji}<Emoji name={form.emoji} fallback="💬" />{:else}<Icon icon={Smile} />{/if}
    </Button>
  </div>
  <div class="suggestions" role="group" aria-label={t.suggestions}>
    {#each suggestions as suggestion (suggestion.emoji)}
      <Button small onclick={() => (form = { ...suggestion })}>
        <span aria-hidden="true"><Emoji name={suggestion.emoji} fallback="" /></span>{suggestion.text}
      </Button>
    {/each}
  </div>
  <Select
    label={t.clearAfter}
    options={deadlineOptions(t.dontClear, initial.expires, ['today', 'thisWeek'])}
    bind:value={form.expires}
  />
  {#if picking && button}
    <EmojiPopover
      anchor={button}
      align="end"
      onpick={({ name }) => (form.emoji = name)}
      onclose={() => (picking = false)}
    />
  {/if}
</FormDialog>

<style>
  .status {
    display: grid;
    grid-template-columns: 1fr auto;
    align-items: end;
    gap: var(--s2);
  }

  .suggestions {
    display: grid;
    grid-template-columns: 1fr 1fr;
    gap: var(--s2);
  }
</style>
