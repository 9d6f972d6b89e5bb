import { editedDialog } from '../ui/edits'
import { toastOnError } from '../ui/toasts.svelte'
import { isUnread, markAllRead } from './channels'
import { focusComposer, focusRegion, inConversation } from './focus'
import { isComposing, isTyping, shortcutKey } from './keyboard'
import type { Navigation } from './navigation.svelte'
import type { Channel } from './model/types'
import { listConversations } from './sidebar/sections'

/** Handles global keyboard shortcuts. The message list and the composer handle their own. */
export function shortcut(event: KeyboardEvent, nav: Navigation): void {
  // Most shortcuts would replace the open dialog or the page behind it.
  if (event.defaultPrevented || isComposing(event) || editedDialog()) return
  const command = event.ctrlKey || event.metaKey
  if (run(event, command, nav)) event.preventDefault()
  else if (isTyping(event) && !typing(event.target) && !hasOverlay()) focusComposer()
}

const hasOverlay = () => !!document.querySelector('dialog[open], [popover]')

/** Scrolls the messages by a page, unless the focus is in something else that scrolls. */
function scrollMessages(target: EventTarget | null, direction: 1 | -1): boolean {
  const list = inConversation('[data-messages]')
  if (!list || !(target instanceof Element) || hasOverlay()) return false
  const draft = target.closest('.composer [data-draft]')
  if (draft ? draft.scrollHeight > draft.clientHeight + 1 : typing(target) || target.closest('[data-region]'))
    return false
  if (target.closest('aside') && !list.closest('aside')) return false
  list.scrollBy(0, direction * list.clientHeight * 0.85)
  return true
}

/** The shortcuts with Ctrl+Shift. Threads uses Y because browsers reserve T. */
const withShift: Record<string, (nav: Navigation) => void> = {
  f: (nav) => nav.search(''),
  l: (nav) => !nav.workspace?.me.guest && open(nav, 'browse'),
  k: (nav) => open(nav, 'direct'),
  a: (nav) => nav.openView('unreads'),
  y: (nav) => nav.openView('threads'),
  m: (nav) => nav.openView('mentions'),
  s: (nav) => nav.openView('saved'),
}

function run(event: KeyboardEvent, command: boolean, nav: Navigation): boolean {
  const key = shortcutKey(event)
  if (key === 'f6' && !event.altKey && !document.querySelector('dialog[open]')) {
    focusRegion(event.shiftKey ? -1 : 1)
    return true
  }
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
  const shifted = command && event.shiftKey && !event.altKey ? withShift[key] : undefined
  if (shifted) {
    shifted(nav)
    return true
  }
  if (key === 'escape' && event.shiftKey && !command && !nav.dialog && !nav.overlay) {
    markAllRead(nav)
    return true
  }
  if (key === 'escape' && !event.shiftKey && !command && !event.altKey && !event.repeat) return markRead(nav)
  if (event.altKey && !command && (key === 'arrowdown' || key === 'arrowup')) {
    return toChannel(nav, key === 'arrowdown' ? 1 : -1, event.shiftKey)
  }
  if ((key === 'pageup' || key === 'pagedown') && !command && !event.altKey && !event.shiftKey)
    return scrollMessages(event.target, key === 'pageup' ? -1 : 1)
  if (key === '?' && !typing(event.target)) return open(nav, 'keys')
  return false
}

function open(nav: Navigation, dialog: Navigation['dialog']): boolean {
  nav.dialog = nav.dialog === dialog ? undefined : dialog
  return true
}

/** Marks the open channel as read, unless Escape is about to close something. */
function markRead({ workspace, channel, dialog, overlay }: Navigation): boolean {
  if (!workspace || !channel?.unread || dialog || overlay) return false
  if (document.querySelector('dialog[open], [popover="auto"]')) return false
  toastOnError(workspace.markRead(channel.id))
  return true
}

/** Opens the next or previous channel, optionally skipping those without unread messages. */
function toChannel(nav: Navigation, step: 1 | -1, unread: boolean): boolean {
  const channels = nav.workspace ? listConversations(nav.workspace) : []
  const current = channels.findIndex((c) => c.id === nav.channelId)
  const at = current < 0 && step < 0 ? 0 : current
  const fits = (c: Channel) => !unread || isUnread(c)
  for (let n = 1; n <= channels.length; n++) {
    const channel = channels[(at + step * n + channels.length * n) % channels.length]
    if (!channel || channel.id === nav.channelId || !fits(channel)) continue
    nav.openChannel(channel.id)
    return true
  }
  return false
}

function typing(target: EventTarget | null): boolean {
  return target instanceof HTMLElement && target.matches('input, textarea, select, [contenteditable]')
}
