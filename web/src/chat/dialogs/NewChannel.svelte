<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import Checkbox from '../../ui/Checkbox.svelte'
  import Dialog from '../../ui/Dialog.svelte'
  import Field from '../../ui/Field.svelte'
  import { toChannelName } from '../channels'
  import { may } from '../model/permissions'
  import { getNavigation } from '../navigation.svelte'
  import type { Problem, Workspace } from '../model/types'
  import { permissionText } from '../permission-strings'
  import { t } from '../t'

  let { workspace, onclose }: { workspace: Workspace; onclose: () => void } = $props()
  const nav = getNavigation()
  const id = $props.id()

  let name = $state('')
  let topic = $state('')
  let wantsPrivate = $state(false)
  let busy = $state(false)
  let problem = $state.raw<Problem>()

  const mayPublic = $derived(may(workspace, 'create_public_channels'))
  const mayPrivate = $derived(may(workspace, 'create_private_channels'))
  const isPrivate = $derived(wantsPrivate || !mayPublic)
  const normalizedName = $derived(toChannelName(name))

  async function create(event: SubmitEvent) {
    event.preventDefault()
    busy = true
    problem = undefined
    try {
      const channel = await workspace.createChannel({ name: normalizedName, topic: topic.trim(), private: isPrivate })
      onclose()
      nav.openChannel(channel.id)
    } catch (err) {
      problem = err as Problem
    } finally {
      busy = false
    }
  }

  const errorOf = (field: string) => (problem?.field === field ? problem.message : undefined)
</script>

<Dialog title={t.newChannel} {onclose}>
  <form {id} onsubmit={create}>
    <Field
      label={t.name}
      autofocus
      required
      maxlength={80}
      placeholder={t.channelNameExample}
      bind:value={name}
      error={errorOf('name') ?? (problem && problem.field !== 'topic' ? problem.message : undefined)}
      hint={normalizedName && normalizedName !== name ? t.willBe(normalizedName) : undefined}
    />
    <Field label={t.topic} placeholder={t.topicHint} maxlength={250} bind:value={topic} error={errorOf('topic')} />
    <Checkbox
      label={t.private}
      hint={!mayPrivate ? permissionText.onlyPublic : mayPublic ? t.privateHint : permissionText.onlyPrivate}
      disabled={!mayPublic || (!mayPrivate && !wantsPrivate)}
      bind:checked={() => isPrivate, (checked) => (wantsPrivate = checked)}
    />
  </form>
  {#snippet actions()}
    <Button onclick={onclose}>{t.cancel}</Button>
    <Button type="submit" form={id} kind="primary" {busy} disabled={!normalizedName}>{t.create}</Button>
  {/snippet}
</Dialog>

<style>
  form {
    display: grid;
    gap: var(--s4);
  }
</style>
