<script lang="ts">
  import { untrack } from 'svelte'
  import FormDialog from '../../../ui/FormDialog.svelte'
  import { toast } from '../../../ui/toasts.svelte'
  import type { Workspace } from '../../model/types'
  import { t } from '../../t'
  import { a } from '../strings'
  import { setScopes, type Bot } from './api'
  import Scopes from './Scopes.svelte'

  interface Props {
    workspace: Workspace
    bot: Bot
    scopes: readonly string[]
    onsaved: () => void
    onclose: () => void
  }

  let { workspace, bot, scopes, onsaved, onclose }: Props = $props()

  let granted = $state.raw<readonly string[]>(untrack(() => bot.scopes))

  async function save() {
    await setScopes(workspace, bot.id, granted)
    toast(a.saved)
    onsaved()
  }
</script>

<FormDialog title={a.scopesOf(bot.name)} action={t.save} disabled={granted.length === 0} onsubmit={save} {onclose}>
  <Scopes {scopes} bind:granted />
</FormDialog>
