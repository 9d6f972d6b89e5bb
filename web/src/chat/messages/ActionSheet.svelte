<script lang="ts">
  import { MessageSquareText, SmilePlus } from 'lucide'
  import { tick } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import { modal } from '../../ui/focus'
  import MenuList from '../../ui/MenuList.svelte'
  import Emoji from '../emoji/Emoji.svelte'
  import { frequentEmoji } from '../emoji/frequent.svelte'
  import type { Message } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import { canReact, messageActions, openThread, toggleReaction } from './actions'

  interface Props {
    message: Message
    inThread: boolean
    onreact: () => void
    onclose: () => void
  }

  /** A message's actions at the bottom of a touch screen. */
  let { message, inThread, onreact, onclose }: Props = $props()
  const nav = getNavigation()

  const reply = $derived({ label: t.replyInThread, icon: MessageSquareText, onselect: () => openThread(nav, message) })
  const items = $derived([
    ...(inThread || message.state !== 'sent' ? [] : [reply]),
    ...messageActions(nav, message, inThread).flat(),
  ])

  /** Lifting the finger after the long press must not select what has appeared below it. */
  let pressed = false

  function choose(action: () => void) {
    onclose()
    void tick().then(action)
  }
</script>

<dialog
  {@attach modal}
  aria-label={t.messageActions}
  oncancel={onclose}
  onpointerdown={() => (pressed = true)}
  onkeydown={() => (pressed = true)}
  onclickcapture={(event) => {
    if (!pressed && event.detail > 0) event.stopPropagation()
    else if (event.target === event.currentTarget) onclose()
  }}
>
  {#if canReact(nav, message)}
    <div class="reactions">
      {#each frequentEmoji(nav.app, nav.workspace, 5) as name (name)}
        <Button kind="plain" label={t.reactWith(name)} onclick={() => choose(toggleReaction.bind(null, message, name))}>
          <span><Emoji {name} /></span>
        </Button>
      {/each}
      <Button kind="plain" icon={SmilePlus} label={t.addReaction} onclick={() => choose(onreact)} />
    </div>
  {/if}
  <MenuList label={t.moreActions} {items} {onclose} />
</dialog>

<style>
  dialog {
    width: min(100%, 30rem);
    max-width: none;
    max-height: 80dvh;
    margin: auto auto 0;
    padding: 0 0 env(safe-area-inset-bottom);
    border: 0;
    border-radius: var(--round-large) var(--round-large) 0 0;
    background: var(--raised);
    color: var(--text);
    box-shadow: var(--shadow);
    -webkit-user-select: none;
    user-select: none;
  }

  dialog::backdrop {
    background: #0006;
  }

  .reactions {
    display: flex;
    justify-content: space-around;
    padding: var(--s2);
    border-bottom: 1px solid var(--line);
  }

  span {
    font-size: var(--title);
  }
</style>
