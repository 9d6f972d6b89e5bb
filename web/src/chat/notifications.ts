import { channelLabel } from './channels'
import type { Navigation } from './navigation.svelte'
import { settingsMaxAgeMs } from './model/notifications.svelte'
import type { Message, Notice, Workspace } from './model/types'
import { plain } from './plain'
import { deviceId, subscribe, unsubscribe } from './push'
import { t } from './t'

/** The message that a notification opens. A test notification has none. */
export interface NotificationTarget {
  workspaceId: string
  message?: Pick<Message, 'id' | 'channelId' | 'threadRoot'>
  url: string
}

const declinedKey = 'parley.notifications-declined'
const choiceKey = (workspace: Workspace) => `parley.notifications.${workspace.id}`
const renewIntervalMs = 24 * 3_600_000

/** When this page last renewed each session's push subscription. */
const renewedAt = new WeakMap<Workspace, number>()

/** Returns the user's choice for this browser, or undefined if they have not made one. */
function choiceOf(workspace: Workspace): boolean | undefined {
  const { notices } = workspace.account.preferences
  const choice = localStorage.getItem(choiceKey(workspace))
  return choice ? choice === 'on' : notices && notices === 'mentions'
}

/** Reports whether this browser shows the workspace's notifications. */
export function isEnabled(workspace: Workspace): boolean {
  return 'Notification' in window && Notification.permission === 'granted' && choiceOf(workspace) === true
}

/** Turns notifications on in this browser, if the user permits them. Browsers ask only during a click. */
export async function enableNotifications(workspace: Workspace): Promise<void> {
  if ((await Notification.requestPermission()) !== 'granted') return
  localStorage.setItem(choiceKey(workspace), 'on')
  renewedAt.set(workspace, Date.now())
  await subscribe(workspace)
}

export function disableNotifications(workspace: Workspace): Promise<void> {
  localStorage.setItem(choiceKey(workspace), 'off')
  return unsubscribe(workspace)
}

/** Stops offering notifications in this browser, without turning them off on the user's other devices. */
export function declineNotifications(): void {
  localStorage.setItem(declinedKey, 'true')
}

/**
 * Renews a workspace's push subscription once per page load and once a day, or ends it with the session or the
 * permission. Call it when the workspace's status changes.
 */
export function maintainPush(workspace: Workspace): void {
  const { status } = workspace
  if (status === 'signedout' || !isEnabled(workspace)) {
    // The preferences may not have loaded before the first connection.
    const settled = status === 'signedout' || (status === 'online' && localStorage.getItem(choiceKey(workspace)))
    if (settled && deviceId(workspace)) void unsubscribe(workspace).catch(() => undefined)
  } else if (status === 'online' && Date.now() - (renewedAt.get(workspace) ?? 0) > renewIntervalMs) {
    localStorage.setItem(choiceKey(workspace), 'on')
    renewedAt.set(workspace, Date.now())
    void subscribe(workspace).catch(() => renewedAt.delete(workspace))
  }
}

/**
 * Shows browser notifications while the page is hidden or unfocused, because the server sends no push message while the
 * user counts as active. Mobile browsers require the service worker to show them, and it reports clicks back. It passes
 * `announce` a sentence for screen readers about each message outside the open conversation. Returns a function that
 * unsubscribes.
 */
export function watchNotifications(nav: Navigation, announce?: (text: string) => void): () => void {
  const stops = nav.app.workspaces.map((ws) =>
    ws.onNotice((notice) => {
      void notify(nav, ws, notice)
      if (announce && !isOpen(nav, ws, notice.message)) announce(titleOf(notice))
      if (ws.account.preferences.sound) sound(nav, ws, notice).catch(() => undefined)
    }),
  )
  const refresh = () => {
    for (const ws of nav.app.workspaces) {
      maintainPush(ws)
      if (ws.status === 'online' && isEnabled(ws)) void ws.notifications.load(settingsMaxAgeMs).catch(() => undefined)
    }
  }
  addEventListener('blur', refresh)
  const clicked = ({ data }: MessageEvent<NotificationTarget>) => {
    const workspace = nav.app.workspace(data.workspaceId)
    // The user may have signed in to the workspace in another tab.
    if (!workspace) location.assign(data.url)
    else if (data.message) nav.openMessage(data.message, workspace)
  }
  const worker = 'serviceWorker' in navigator ? navigator.serviceWorker : undefined
  worker?.addEventListener('message', clicked)
  return () => {
    stops.forEach((stop) => stop())
    removeEventListener('blur', refresh)
    worker?.removeEventListener('message', clicked)
  }
}

/** Reports whether the page shows the channel or thread of a message. */
function isOpen(nav: Navigation, workspace: Workspace, { threadRoot, channelId }: Message): boolean {
  const { pane } = nav
  if (nav.workspace !== workspace) return false
  if (threadRoot) return pane?.kind === 'thread' && pane.rootId === threadRoot
  return nav.channelId === channelId && !(nav.phone && pane)
}

/** Plays the sound for a message, unless the user is reading its channel or thread. */
async function sound(nav: Navigation, workspace: Workspace, { message }: Notice) {
  const seen = isOpen(nav, workspace, message) && document.visibilityState === 'visible' && document.hasFocus()
  await (await import('./sound')).announce(message.id, seen)
}

async function notify(nav: Navigation, workspace: Workspace, { kind, message, channel }: Notice) {
  if (!('Notification' in window) || (document.visibilityState === 'visible' && document.hasFocus())) return
  if (channel.muted || workspace.account.dnd.active) return
  if (choiceOf(workspace) === false || Notification.permission === 'denied') return
  if (!isEnabled(workspace)) {
    if (!localStorage.getItem(declinedKey)) nav.missed = workspace
    return
  }
  const worker = await navigator.serviceWorker?.getRegistration()
  const title = titleOf({ kind, message, channel })
  const { id, channelId, threadRoot } = message
  const url = nav.linkTo(message, workspace)
  const data: NotificationTarget = { workspaceId: workspace.id, message: { id, channelId, threadRoot }, url }
  // Without the settings, the workspace's policy is unknown.
  const hidden = workspace.notifications.settings?.hideText ?? true
  const body = hidden ? t.newMessage : plain(message, workspace).slice(0, 200)
  // The tag collapses the notifications of all tabs and the push message. Permission may have been revoked meanwhile.
  await worker?.showNotification(title, { body, tag: id, icon: '/icon-192.png', data }).catch(() => undefined)
}

function titleOf({ kind, message, channel }: Notice): string {
  const author = message.author.label
  if (channel.direct)
    return channel.users.length > 1 ? t.noticeGroup(author, channelLabel(channel)) : t.noticeDirect(author)
  if (kind === 'message') return t.noticeMessage(author, channel.name)
  return kind === 'reply' ? t.noticeReply(author, channel.name) : t.noticeMention(author, channel.name)
}
