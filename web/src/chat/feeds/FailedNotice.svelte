<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import Notice from '../../ui/Notice.svelte'
  import { getNavigation } from '../navigation.svelte'
  import { s } from './failed-strings'

  let { count }: { count: number } = $props()
  const nav = getNavigation()
</script>

<Notice kind="bad">
  {s.failed(count)}
  {#snippet actions()}<Button small onclick={() => nav.openView('drafts')}>{s.review}</Button>{/snippet}
</Notice>
