<script lang="ts">
  import Button from '../../../ui/Button.svelte'
  import Dialog from '../../../ui/Dialog.svelte'
  import Notice from '../../../ui/Notice.svelte'
  import type { Workspace } from '../../model/types'
  import { serverPhrase } from '../../server-text'
  import { formatShort } from '../../time'
  import Loaded from '../Loaded.svelte'
  import { loaded } from '../resource.svelte'
  import { a } from '../strings'
  import { getApp, type Bot } from './api'
  import AppSettings from './AppSettings.svelte'
  import Unsupported from './Unsupported.svelte'

  let { workspace, bot, onclose }: { workspace: Workspace; bot: Bot; onclose: () => void } = $props()

  const resource = loaded(() => getApp(workspace, bot.id))
</script>

<Dialog title={bot.display_name || bot.name} {onclose} wide>
  <!-- svelte-ignore a11y_no_noninteractive_tabindex (keyboard users must be able to scroll) -->
  <div role="group" aria-label={a.appDetails} tabindex="0">
    <Loaded {resource}>
      {#snippet children(app)}
        {const { delivery } = $derived(app)}
        <AppSettings {app} />
        {#if delivery && app.settings.events_url}
          <Notice kind={delivery.verified ? 'info' : 'warn'}>
            {delivery.verified ? a.urlVerified : a.urlNotVerified}
          </Notice>
        {/if}
        {#if delivery?.last_error && delivery.last_error_ts}
          <p>
            {a.lastFailedRequest(formatShort(Date.parse(delivery.last_error_ts)), serverPhrase(delivery.last_error))}
          </p>
        {/if}
        <Unsupported parts={app.unsupported} />
      {/snippet}
    </Loaded>
  </div>
  {#snippet actions()}<Button onclick={onclose}>{a.done}</Button>{/snippet}
</Dialog>

<style>
  div {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s4);
    overflow-wrap: anywhere;
  }
</style>
