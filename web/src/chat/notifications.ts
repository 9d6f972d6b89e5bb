import { channelLabel } from './channels'
import type { Navigation } from './navigation.svelte'
import type { Account, Message, Notice, Workspace } from './model/types'
import { plain } from './plain'
import { t } from './t'

/** The message that a notification opens. */
export interface NotificationTarget {
  workspaceId: string
  message: Pick<Message, 'id' | 'channelId' | 'threadRoot'>
  url: string
}

const declinedKey = 'parley.notifications-declined'

/** Requests the browser's permission and, if it is granted, turns notifications on for the account. */
export async function enableNotifications(account: Account): Promise<void> {
  if ((await Notification.requestPermission()) === 'granted') await account.setPreferences({ notices: 'mentions' })
}

/** Stops offering notifications in this browser, without turning them off on the user's other devices. */
export function declineNotifications(): void {
  localStorage.setItem(declinedKey, 'true')
}

/**
 * Shows browser notifications while the page is hidden or unfocused. Mobile browsers require the service worker to show
 * them, and it reports clicks back. Returns a function that unsubscribes.
 */
export function watchNotifications(nav: Navigation): () => void {
  const stops = nav.app.workspaces.map((ws) => ws.onNotice((notice) => void notify(nav, ws, notice)))
  const clicked = ({ data }: MessageEvent<NotificationTarget>) => {
    const workspace = nav.app.workspace(data.workspaceId)
    if (workspace) nav.openMessage(data.message, workspace)
  }
  const worker = 'serviceWorker' in navigator ? navigator.serviceWorker : undefined
  worker?.addEventListener('message', clicked)
  return () => {
    stops.forEach((stop) => stop())
    worker?.removeEventListener('message', clicked)
  }
}

async function notify(nav: Navigation, workspace: Workspace, { kind, message, channel }: Notice) {
  if (!('Notification' in window) || (document.visibilityState === 'visible' && document.hasFocus())) return
  const { preferences, dnd } = workspace.account
  if (channel.muted || dnd.active || preferences.notices === 'none' || Notification.permission === 'denied') return
  if (!preferences.notices || Notification.permission !== 'granted') {
    if (!localStorage.getItem(declinedKey)) nav.missed = workspace
    return
  }
  const worker = await navigator.serviceWorker?.getRegistration()
  const title = titleOf({ kind, message, channel })
  const { id, channelId, threadRoot } = message
  const url = nav.linkTo(message, workspace)
  const data: NotificationTarget = { workspaceId: workspace.id, message: { id, channelId, threadRoot }, url }
  // The tag deduplicates notifications across tabs. Ignore errors, because permission may have been revoked.
  await worker
    ?.showNotification(title, { body: plain(message, workspace).slice(0, 200), tag: id, icon: '/icon-192.png', data })
    .catch(() => undefined)
}

function titleOf({ kind, message, channel }: Notice): string {
  const author = message.author.label
  if (channel.direct)
    return channel.users.length > 1 ? t.noticeGroup(author, channelLabel(channel)) : t.noticeDirect(author)
  return kind === 'reply' ? t.noticeReply(author, channel.name) : t.noticeMention(author, channel.name)
}
