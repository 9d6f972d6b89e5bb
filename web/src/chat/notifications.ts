import type { Navigation } from './navigation.svelte'
import type { Message, Notice, Workspace } from './model/types'
import { plain } from './plain'
import { preferences } from './preferences.svelte'
import { t } from './t'

/** The message that a notification opens. */
export interface NotificationTarget {
  workspaceId: string
  message: Pick<Message, 'id' | 'channelId' | 'threadRoot'>
  url: string
}

/**
 * Shows browser notifications for mentions and replies while the page is hidden or unfocused. Mobile browsers require
 * the service worker to show them, and it reports clicks back. Returns a function that unsubscribes.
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
  if (!preferences.notices && Notification.permission !== 'denied') nav.missed = true
  if (preferences.notices !== 'mentions' || Notification.permission !== 'granted') return
  const worker = await navigator.serviceWorker?.getRegistration()
  const author = message.author.label
  const title = kind === 'reply' ? t.noticeReply(author, channel.name) : t.noticeMention(author, channel.name)
  const { id, channelId, threadRoot } = message
  const url = nav.linkTo(message, workspace)
  const data: NotificationTarget = { workspaceId: workspace.id, message: { id, channelId, threadRoot }, url }
  // The tag deduplicates notifications across tabs. Ignore errors, because permission may have been revoked.
  await worker
    ?.showNotification(title, { body: plain(message, workspace).slice(0, 200), tag: id, icon: '/icon-192.png', data })
    .catch(() => undefined)
}
