import { isComposing, shortcutKey } from './keyboard'
import type { Navigation } from './navigation.svelte'
import type { Channel } from './model/types'

/** Handles global keyboard shortcuts. The message list and the composer handle their own. */
export function shortcut(event: KeyboardEvent, nav: Navigation): void {
  if (event.defaultPrevented || isComposing(event)) return
  const command = event.ctrlKey || event.metaKey
  if (run(event, command, nav)) event.preventDefault()
}

function run(event: KeyboardEvent, command: boolean, nav: Navigation): boolean {
  const key = shortcutKey(event)
  // Many layouts need Shift for punctuation.
  if (command && !event.altKey && key === '/') return open(nav, 'keys')
  if (command && !event.altKey && key === ',') return open(nav, 'preferences')
  if (command && !event.altKey && !event.shiftKey) {
    if (key === 'k') return open(nav, 'switcher')
    const workspace = /^[1-9]$/.test(key) ? nav.app.workspaces[Number(key) - 1] : undefined
    if (workspace && nav.app.workspaces.length > 1) {
      nav.openWorkspace(workspace)
      return true
    }
  }
  if (command && event.shiftKey && key === 'f') {
    nav.search('')
    return true
  }
  if (command && event.shiftKey && key === 'l') return open(nav, 'browse')
  if (event.altKey && !command && (key === 'arrowdown' || key === 'arrowup')) {
    return toChannel(nav, key === 'arrowdown' ? 1 : -1, event.shiftKey)
  }
  if (key === '?' && !typing(event.target)) return open(nav, 'keys')
  return false
}

function open(nav: Navigation, dialog: Navigation['dialog']): boolean {
  nav.dialog = nav.dialog === dialog ? undefined : dialog
  return true
}

/** Opens the next or previous channel, optionally skipping those without unread messages. */
function toChannel(nav: Navigation, step: 1 | -1, unread: boolean): boolean {
  const channels = nav.workspace?.channels ?? []
  const at = channels.findIndex((c) => c.id === nav.channelId)
  const fits = (c: Channel) => !unread || (c.unread > 0 && !c.muted)
  for (let n = 1; n < channels.length; n++) {
    const channel = channels[(at + step * n + channels.length * n) % channels.length]
    if (!channel || !fits(channel)) continue
    nav.openChannel(channel.id)
    return true
  }
  return false
}

function typing(target: EventTarget | null): boolean {
  return target instanceof HTMLElement && target.matches('input, textarea, select, [contenteditable]')
}
