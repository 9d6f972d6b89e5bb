<script lang="ts">
  import Popover from '../../ui/Popover.svelte'
  import { recordUse } from '../emoji/frequent.svelte'
  import type { Emoji } from '../model/types'

  import EmojiPicker from './EmojiPicker.svelte'

  interface Props {
    anchor: Element
    align?: 'start' | 'end'
    onpick: (emoji: Emoji) => void
    /** Also called after a pick. */
    onclose: () => void
  }

  let { anchor, align, onpick, onclose }: Props = $props()

  function pick(emoji: Emoji) {
    recordUse(emoji.name)
    onpick(emoji)
    onclose()
  }
</script>

<Popover {anchor} {align} {onclose}><EmojiPicker onpick={pick} /></Popover>
