<script lang="ts">
  import MenuList from '../../ui/MenuList.svelte'
  import Popover from '../../ui/Popover.svelte'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import { channelMenu, sectionMenu } from './menus'

  /** The menu of a row or heading, which `anchor` identifies by its `data-channel` or `data-section`. */
  let { workspace, anchor, onclose }: { workspace: Workspace; anchor: HTMLElement; onclose: () => void } = $props()
  const nav = getNavigation()

  const channel = $derived(workspace.channel(anchor.dataset.channel ?? ''))
  const items = $derived(
    channel ? channelMenu(nav, workspace, channel) : sectionMenu(nav, workspace, anchor.dataset.section ?? ''),
  )

  function close() {
    anchor.querySelector<HTMLElement>('a, button')?.focus()
    onclose()
  }
</script>

<Popover {anchor} {onclose} manual>
  <MenuList label={channel?.name ?? t.sectionOptions} {items} onclose={close} />
</Popover>
