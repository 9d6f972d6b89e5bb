<script lang="ts">
  import { Archive, Hash, Lock, Megaphone, Users } from 'lucide'
  import Icon from '../ui/Icon.svelte'
  import Avatar from './Avatar.svelte'
  import type { ChannelInfo } from './model/types'

  let { channel, size = 18 }: { channel: ChannelInfo | undefined; size?: number } = $props()

  const icon = $derived.by(() => {
    if (channel?.direct) return Users
    if (channel?.archived) return Archive
    if (channel?.private) return Lock
    return channel?.announcement ? Megaphone : Hash
  })
</script>

{#if channel?.users.length === 1 && channel.users[0]}
  <Avatar user={channel.users[0]} size={size + 4} presence />
{:else}
  <Icon {icon} {size} />
{/if}
