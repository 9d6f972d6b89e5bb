<script lang="ts">
  import type { UserStatus } from '../model/types'
  import { getNavigation } from '../navigation.svelte'

  let { status }: { status: UserStatus } = $props()
  const nav = getNavigation()
</script>

<span role="img" aria-label={status.text || status.emoji} title={status.text}>
  {(status.emoji && nav.app.emoji.symbol(status.emoji)) || '💬'}
</span>
