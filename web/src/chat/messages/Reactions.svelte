<script lang="ts">
  import { SmilePlus } from 'lucide'
  import Icon from '../../ui/Icon.svelte'
  import Emoji from '../emoji/Emoji.svelte'
  import type { Message, Reaction } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import { canReact, reactorNames, toggleReaction } from './actions'

  interface Props {
    message: Message
    /** Whether the message has the pointer or focus. Only then are the names of the users loaded. */
    active: boolean
    onreact: (anchor: Element) => void
  }

  let { message, active, onreact }: Props = $props()
  const nav = getNavigation()

  const enabled = $derived(canReact(nav, message))
  const tabindex = $derived(active ? 0 : -1)

  function tooltip(reaction: Reaction) {
    return active && nav.workspace ? t.reactedWith(reactorNames(reaction, nav.workspace, 10), reaction.name) : undefined
  }

  function select({ name }: Reaction) {
    if (enabled) toggleReaction(message, name)
    else nav.overlay = { kind: 'reactions', message }
  }
</script>

<div role="group" aria-label={t.reactions}>
  {#each message.reactions as reaction (reaction.name)}
    <button
      {tabindex}
      aria-pressed={reaction.mine}
      aria-label={t.reactionCount(reaction.name, reaction.count)}
      title={tooltip(reaction)}
      onclick={() => select(reaction)}
    >
      <span><Emoji name={reaction.name} /></span>
      {reaction.count}
    </button>
  {/each}
  {#if enabled}
    <button
      {tabindex}
      aria-label={t.addAnotherReaction}
      title={t.addReaction}
      aria-haspopup="dialog"
      onclick={(event) => onreact(event.currentTarget)}
    >
      <Icon icon={SmilePlus} size={16} />
    </button>
  {/if}
</div>

<style>
  div {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s1);
    padding: var(--s1) 0;
  }

  button {
    display: flex;
    align-items: center;
    justify-content: center;
    gap: var(--s1);
    min-width: var(--touch-target);
    min-height: var(--control-small);
    padding: 0 var(--s2);
    border: 1px solid var(--line);
    border-radius: var(--control);
    background: var(--hover);
    color: var(--quiet);
    font-size: var(--small);
    font-variant-numeric: tabular-nums;
    cursor: pointer;
  }

  button:hover {
    border-color: var(--edge);
  }

  button[aria-pressed='true'] {
    border-color: var(--accent);
    background: var(--accent-soft);
    color: var(--accent);
    font-weight: var(--strong);
  }

  span {
    font-size: var(--body);
    font-weight: 400;
  }
</style>
