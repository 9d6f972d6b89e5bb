import { channelLabel } from './channels'
import type { Navigation } from './navigation.svelte'
import { standardEmoji } from './model/emoji.svelte'
import { settingsMaxAgeMs } from './model/notifications.svelte'
import type { Message, Notice, Workspace } from './model/types'
import { plain } from './plain'
import { deviceId, scopeOf, subscribe, unsubscribe } from './push'
import { t } from './t'

/** The message that a notification opens. A test notification has none. */
export interface NotificationTarget {
  workspaceId: string
  message?: Pick<Message, 'id' | 'channelId' | 'threadRoot'>
  url: string
}

/** One message of a notification. */
export interface NotificationItem extends NotificationTarget {
  id: string
  title: string
  body: string
}

/** The data of a notification, which combines the unread messages of a conversation and opens the first. */
export interface NotificationData extends NotificationTarget {
  items?: NotificationItem[]
}

/** A request to the service worker, which shows all notifications so that they combine with those of push messages. */
export type WorkerRequest = { show: NotificationItem } | { forget: string[] }

/** worker.ts repeats these names, because a classic worker cannot import a module. */
const lockName = 'parley-notifications'
const namesCache = 'parley-workspaces'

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

/** Reports whether the user has yet to choose whether this browser shows the workspace's notifications. */
export function isUndecided(workspace: Workspace): boolean {
  if (!('Notification' in window) || Notification.permission === 'denied') return false
  return !isEnabled(workspace) && choiceOf(workspace) !== false && !localStorage.getItem(declinedKey)
}

/** Stores the names that notifications mention if the browser is signed in to several workspaces. */
export function nameWorkspaces(workspaces: readonly Workspace[]): void {
  const names = Object.fromEntries(workspaces.length > 1 ? workspaces.map((w) => [w.id, w.name]) : [])
  void globalThis.caches
    ?.open(namesCache)
    .then((cache) => cache.put('/names', Response.json(names)))
    .catch(() => undefined)
}

const closeDelayMs = 300
let closeTimer: ReturnType<typeof setTimeout> | undefined

/** Removes read and deleted messages from the notifications. Call it in an effect, which then follows the workspaces. */
export function closeObsolete(workspaces: readonly Workspace[]): void {
  for (const workspace of workspaces) void workspace.notices?.version
  const isObsolete = ({ workspaceId, message }: NotificationTarget) =>
    message && workspaces.find((w) => w.id === workspaceId)?.notices?.isObsolete(message)
  // Chromium loses a notification that is being shown while they are listed.
  const close = () =>
    navigator.locks.request(lockName, async () => {
      for (const registration of await navigator.serviceWorker.getRegistrations()) {
        const items = (await registration.getNotifications()).flatMap((n) => (n.data as NotificationData).items ?? [])
        const forget = items.filter(isObsolete).map((item) => item.id)
        if (forget.length > 0) registration.active?.postMessage({ forget } satisfies WorkerRequest)
      }
    })
  closeTimer ??= setTimeout(() => {
    closeTimer = undefined
    // Reading the permission blocks the page until the browser responds, so a burst of events shares one read.
    if ('Notification' in window && Notification.permission === 'granted') close().catch(() => undefined)
  }, closeDelayMs)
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
  // The account's worker exists only with a push subscription, and may still be starting.
  const activeAt = async (scope: string) => (await navigator.serviceWorker?.getRegistration(scope))?.active
  const worker = (await activeAt(scopeOf(workspace))) ?? (await activeAt('/'))
  if (/:\S+:/.test(message.text)) await standardEmoji.load()
  const { id, channelId, threadRoot } = message
  // Without the settings, the workspace's policy is unknown.
  const hidden = workspace.notifications.settings?.hideText ?? true
  const show: NotificationItem = {
    id,
    title: titleOf({ kind, message, channel }),
    body: hidden ? t.newMessage : plain(message, workspace).slice(0, 200),
    workspaceId: workspace.id,
    message: { id, channelId, threadRoot },
    url: nav.linkTo(message, workspace),
  }
  if (!workspace.notices?.isObsolete(message)) worker?.postMessage({ show } satisfies WorkerRequest)
}

function titleOf({ kind, message, channel }: Notice): string {
  const author = message.author.label
  if (channel.direct)
    return channel.users.length > 1 ? t.noticeGroup(author, channelLabel(channel)) : t.noticeDirect(author)
  if (kind === 'message') return t.noticeMessage(author, channel.name)
  return kind === 'reply' ? t.noticeReply(author, channel.name) : t.noticeMention(author, channel.name)
}
