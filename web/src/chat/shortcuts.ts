import type { Desk } from './desk.svelte'
import type { Channel } from './model/types'

/** Handles global keyboard shortcuts. The message list and the composer handle their own. */
export function shortcut(event: KeyboardEvent, desk: Desk): void {
  if (event.defaultPrevented || event.isComposing) return
  const command = event.ctrlKey || event.metaKey
  if (run(event, command, desk)) event.preventDefault()
}

function run(event: KeyboardEvent, command: boolean, desk: Desk): boolean {
  const key = event.key.toLowerCase()
  if (command && !event.altKey && !event.shiftKey) {
    if (key === 'k') return open(desk, 'switcher')
    if (key === '/') return open(desk, 'keys')
    if (key === ',') return open(desk, 'preferences')
    const workspace = /^[1-9]$/.test(key) ? desk.app.workspaces[Number(key) - 1] : undefined
    if (workspace && desk.app.workspaces.length > 1) {
      desk.openWorkspace(workspace)
      return true
    }
  }
  if (command && event.shiftKey && key === 'f') {
    desk.search('')
    return true
  }
  if (command && event.shiftKey && key === 'l') return open(desk, 'browse')
  if (event.altKey && !command && (key === 'arrowdown' || key === 'arrowup')) {
    return toChannel(desk, key === 'arrowdown' ? 1 : -1, event.shiftKey)
  }
  if (key === '?' && !typing(event.target)) return open(desk, 'keys')
  return false
}

function open(desk: Desk, dialog: Desk['dialog']): boolean {
  desk.dialog = desk.dialog === dialog ? undefined : dialog
  return true
}

/** Opens the next or previous channel, optionally skipping those without unread messages. */
function toChannel(desk: Desk, step: 1 | -1, unread: boolean): boolean {
  const channels = desk.workspace?.channels ?? []
  const at = channels.findIndex((c) => c.id === desk.channelId)
  const fits = (c: Channel) => !unread || (c.unread > 0 && !c.muted)
  for (let n = 1; n < channels.length; n++) {
    const channel = channels[(at + step * n + channels.length * n) % channels.length]
    if (!channel || !fits(channel)) continue
    desk.openChannel(channel.id)
    return true
  }
  return false
}

function typing(target: EventTarget | null): boolean {
  return target instanceof HTMLElement && target.matches('input, textarea, select, [contenteditable]')
}
