<script lang="ts">
  import { Plus, Trash2 } from 'lucide'
  import Button from '../../../ui/Button.svelte'
  import Dialog from '../../../ui/Dialog.svelte'
  import Field from '../../../ui/Field.svelte'
  import Notice from '../../../ui/Notice.svelte'
  import type { Problem, Workspace } from '../../model/types'
  import { getNavigation } from '../../navigation.svelte'
  import { t } from '../../t'
  import { a } from '../strings'
  import Summary from '../Summary.svelte'
  import { deleteCommand, putCommand, type Bot, type Command } from './api'

  interface Props {
    workspace: Workspace
    bot: Bot
    commands: readonly Command[]
    onchange: () => Promise<void>
    onclose: () => void
  }

  /** Adds and removes a bot's slash commands. */
  let { workspace, bot, commands, onchange, onclose }: Props = $props()
  const nav = getNavigation()

  let typed = $state('')
  let description = $state('')
  let usage = $state('')
  let busy = $state(false)
  let problem = $state('')
  let field = $state<HTMLInputElement>()

  const name = $derived(typed.trim().replace(/^\//, '').toLowerCase())
  const valid = $derived(/^[a-z0-9_-]{1,32}$/.test(name))

  async function add(event: SubmitEvent) {
    event.preventDefault()
    busy = true
    problem = ''
    try {
      await putCommand(workspace, {
        name,
        bot_user_id: bot.id,
        description: description.trim(),
        usage_hint: usage.trim(),
      })
      typed = description = usage = ''
      field?.focus()
      await onchange()
    } catch (err) {
      problem = (err as Problem).message
    } finally {
      busy = false
    }
  }

  function remove({ name }: Command) {
    const run = () => deleteCommand(workspace, name).then(onchange)
    nav.confirm({ title: a.removeCommand(name), text: a.confirmRemoveCommand(name), action: t.remove, run })
  }
</script>

<Dialog title={a.commandsOf(bot.name)} {onclose}>
  <form onsubmit={add}>
    {#if !bot.scopes.includes('commands')}<Notice kind="warn">{a.needsCommandsScope}</Notice>{/if}
    {#each commands as command (command.name)}
      <div class="command">
        <Summary title="/{command.name} {command.usage_hint ?? ''}" details={[command.description]} />
        <Button kind="plain" icon={Trash2} label={a.removeCommand(command.name)} onclick={() => remove(command)} />
      </div>
    {:else}
      <p>{a.noCommands}</p>
    {/each}
    <Field
      label={a.command}
      placeholder="/deploy"
      autofocus
      autocapitalize="off"
      error={name && !valid ? a.commandNameRule : undefined}
      bind:element={field}
      bind:value={typed}
    />
    <Field label={a.description} maxlength={200} bind:value={description} />
    <Field label={a.usage} placeholder={a.usageExample} maxlength={200} bind:value={usage} />
    {#if problem}<Notice kind="bad">{problem}</Notice>{/if}
    <div><Button type="submit" kind="primary" icon={Plus} {busy} disabled={!valid}>{a.addCommand}</Button></div>
  </form>
</Dialog>

<style>
  form {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s3);
  }

  .command {
    display: flex;
    align-items: center;
    padding-bottom: var(--s2);
    border-bottom: 1px solid var(--line);
  }

  p {
    color: var(--quiet);
  }
</style>
