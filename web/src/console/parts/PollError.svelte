<script lang="ts">
  import Notice from '../../ui/Notice.svelte'
  import { errorText } from '../model/errors'
  import { fleet } from '../model/fleet.svelte'
  import type { Poller } from '../model/poller.svelte'
  import { i18n } from '../strings/i18n.svelte'

  /** Warns that a poller's value is out of date, unless the notice for the whole console already does. */
  let { poller }: { poller: Pick<Poller<unknown>, 'error' | 'updatedAt'> } = $props()
  const { t, f } = $derived(i18n)
</script>

{#if poller.error && !fleet.error}
  <Notice kind="warn">{t.state.notRefreshed(f.exact(poller.updatedAt * 1000), errorText(poller.error, t))}</Notice>
{/if}
