<script lang="ts">
  import { Bot as BotIcon } from 'lucide'
  import Button from '../../../ui/Button.svelte'
  import Dialog from '../../../ui/Dialog.svelte'
  import Notice from '../../../ui/Notice.svelte'
  import { toApiError } from '../../model/problem'
  import type { Workspace } from '../../model/types'
  import { integrationsOf, rotateTokens, rotateWebhook } from '../integrations/api'
  import { revealTokens, revealUrl } from '../integrations/secrets'
  import List from '../List.svelte'
  import { pageOf, Pager } from '../resource.svelte'
  import Secrets, { type Revealed } from '../Secrets.svelte'
  import { a } from '../strings'
  import Summary from '../Summary.svelte'
  import type { Member } from './api'

  interface Props {
    workspace: Workspace
    member: Member
    name: string
    onclose: () => void
  }

  /** Lists the bots and webhooks whose secrets a member received, and replaces those secrets. */
  let { workspace, member, name, onclose }: Props = $props()

  let revealed = $state.raw<Revealed>()
  let busy = $state(false)
  let problem = $state('')

  const pager = new Pager(async (cursor) => {
    const { bots, webhooks } = await integrationsOf(workspace, member.id)
    const items = [
      ...bots.map((bot) => ({
        id: bot.id,
        title: bot.display_name || bot.name,
        detail: `@${bot.name}`,
        action: a.rotate,
        rotate: () => rotateTokens(workspace, bot.id).then(revealTokens),
      })),
      ...webhooks.map((webhook) => ({
        id: webhook.id,
        title: `#${webhook.channel_name}`,
        detail: a.postsAs(webhook.name),
        action: a.rotateUrl,
        rotate: () => rotateWebhook(workspace, webhook.id).then(revealUrl),
      })),
    ]
    return pageOf(items, cursor)
  })
  void pager.load()

  async function replace(rotate: () => Promise<Revealed>) {
    busy = true
    problem = ''
    try {
      revealed = await rotate()
    } catch (err) {
      problem = toApiError(err).message
    }
    await pager.first()
    busy = false
  }
</script>

{#if revealed}
  <Secrets {revealed} onclose={() => (revealed = undefined)} />
{:else}
  <Dialog title={a.secretsOf(name)} {onclose} wide dismissible={false}>
    <div>
      {#if pager.value?.items.length}<Notice kind="warn">{a.secretsOfHint(name)}</Notice>{/if}
      {#if problem}<Notice kind="bad">{problem}</Notice>{/if}
      <List {pager} label={a.secretsOf(name)} icon={BotIcon} empty={a.noSecretsOf(name)}>
        {#snippet row(item)}
          <Summary title={item.title} details={[item.detail]} />
          <Button small disabled={busy} onclick={() => replace(item.rotate)}>{item.action}</Button>
        {/snippet}
      </List>
    </div>
    {#snippet actions()}<Button onclick={onclose}>{a.done}</Button>{/snippet}
  </Dialog>
{/if}

<style>
  div {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s4);
  }
</style>
