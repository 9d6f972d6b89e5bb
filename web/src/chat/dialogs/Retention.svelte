<script lang="ts">
  import { untrack } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Dialog from '../../ui/Dialog.svelte'
  import Field from '../../ui/Field.svelte'
  import { language } from '../../ui/language.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Select from '../../ui/Select.svelte'
  import { toast } from '../../ui/toasts.svelte'
  import { parseInteger } from '../../ui/values'
  import { channelLabel } from '../channels'
  import { formatSize } from '../files/format'
  import type { RetentionImpact, RetentionPeriod } from '../model/policy-types'
  import type { Problem, Workspace } from '../model/types'
  import { t } from '../t'

  interface Props {
    workspace: Workspace
    /** Empty for the workspace's period. */
    channelId: string
    period: RetentionPeriod
    onclose: () => void
  }

  /** Changes a retention period in two steps: a dry run shows what it would remove, and the admin confirms that. */
  let { workspace, channelId, period, onclose }: Props = $props()
  const id = $props.id()

  const daysMax = 36_500
  const initial = untrack(() => period)
  let mode = $state(initial.inherited ? 'inherit' : initial.days > 0 ? 'days' : 'forever')
  let typed = $state(String(initial.days || 90))
  let busy = $state(false)
  let problem = $state('')
  let checked = $state.raw<{ days: number | null; impact: RetentionImpact }>()

  const modes = $derived(Object.entries(t.retentionModes).filter(([mode]) => channelId || mode !== 'inherit'))
  const typedDays = $derived(parseInteger(typed, language.tag) ?? 0)
  const days = $derived(mode === 'inherit' ? null : mode === 'forever' ? 0 : typedDays)
  const valid = $derived(mode !== 'days' || (typedDays >= 1 && typedDays <= daysMax))
  /** The dry run of the current choice. Changing the choice requires a new one. */
  const impact = $derived(valid && checked?.days === days ? checked.impact : undefined)

  function onsubmit(event: SubmitEvent) {
    event.preventDefault()
    // Only the button confirms a deletion, so that pressing Enter twice cannot delete messages.
    if (!impact?.messages) void advance()
  }

  async function advance() {
    if (busy || !valid) return
    busy = true
    problem = ''
    try {
      if (!impact && days !== 0) {
        checked = { days, impact: await workspace.retention.dryRun(channelId, days) }
        return
      }
      await workspace.retention.set(channelId, days)
      toast(t.retentionSaved)
      onclose()
    } catch (err) {
      problem = (err as Problem).message
    } finally {
      busy = false
    }
  }
</script>

<Dialog title={t.retentionOf(channelLabel(workspace.channel(channelId)) || workspace.name)} {onclose}>
  <form {id} {onsubmit}>
    <Select
      label={t.keepMessages}
      options={modes}
      hint={channelId ? undefined : t.workspaceRetentionHint}
      bind:value={mode}
    />
    {#if mode === 'days'}
      <Field label={t.days} inputmode="numeric" error={valid ? undefined : t.daysRange(daysMax)} bind:value={typed} />
    {/if}
    {#if impact?.messages}
      <Notice kind="warn">
        {t.retentionImpact(
          impact.atLeast,
          impact.messages,
          impact.files,
          formatSize(impact.fileBytes),
          channelId ? 0 : impact.channels,
        )}
      </Notice>
    {:else if impact}
      <Notice>{impact.days > 0 ? t.retentionNoImpact(impact.days) : t.retainedForever}</Notice>
    {/if}
    {#if problem}<Notice kind="bad">{problem}</Notice>{/if}
  </form>
  {#snippet actions()}
    <Button onclick={onclose}>{t.cancel}</Button>
    {#if impact?.messages}
      <Button kind="danger" {busy} onclick={advance}>{t.saveAndDelete}</Button>
    {:else}
      <Button type="submit" form={id} kind="primary" {busy} disabled={!valid}>
        {impact || days === 0 ? t.save : t.review}
      </Button>
    {/if}
  {/snippet}
</Dialog>

<style>
  form {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s4);
  }
</style>
