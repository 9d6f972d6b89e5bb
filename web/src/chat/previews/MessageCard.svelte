<script lang="ts">
  import Avatar from '../Avatar.svelte'
  import { channelLabel } from '../channels'
  import MessageFiles from '../files/MessageFiles.svelte'
  import Body from '../messages/Body.svelte'
  import type { Entry } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import { formatFull, formatShort } from '../time'
  import Card from './Card.svelte'
  import { s } from './strings'

  let { entry, onremove }: { entry: Entry; onremove?: () => void } = $props()
  const nav = getNavigation()
  const { message, channel } = $derived(entry)
  const place = $derived(channel.direct ? t.directWith(channel.name) : channelLabel(channel))

  function open(event: MouseEvent) {
    if (event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return
    event.preventDefault()
    nav.openMessage(message)
  }
</script>

<Card label={s.quotedFrom(message.author.label)} {onremove}>
  <div class="author">
    <Avatar user={message.author} size={20} />
    <bdi class="cut">{message.author.label}</bdi>
  </div>
  <div class="text"><Body body={message.body} edited={message.edited} enlarge={false} /></div>
  {#if message.files.length > 0}<MessageFiles {message} compact />{/if}
  <a href={nav.linkTo(message)} onclick={open}>
    <bdi>{message.threadRoot ? t.threadIn(place) : place}</bdi> ·
    <time datetime={new Date(message.time).toISOString()} title={formatFull(message.time)}>
      {formatShort(message.time)}
    </time>
  </a>
</Card>

<style>
  .author {
    display: flex;
    align-items: center;
    gap: var(--s2);
    font-weight: var(--strong);
  }

  .text {
    max-height: 8lh;
    overflow: hidden;
    mask-image: linear-gradient(black 7lh, transparent 8lh);
  }

  a {
    display: inline-block;
    padding-block: var(--s1);
    font-size: var(--tiny);
    overflow-wrap: anywhere;
  }
</style>
