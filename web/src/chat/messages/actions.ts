import {
  Bell,
  BellOff,
  Bookmark,
  BookmarkX,
  CircleHelp,
  Clock,
  Copy,
  Forward,
  Link,
  MessageSquareDot,
  Pencil,
  Pin,
  PinOff,
  Quote,
  Smile,
  Trash2,
} from 'lucide'
import { tick } from 'svelte'
import type { MenuItem } from '../../ui/Menu.svelte'
import { toast, toastOnError } from '../../ui/toasts.svelte'
import { appsUi } from '../apps/lazy.svelte'
import { recordUse } from '../emoji/frequent.svelte'
import { textInput } from '../focus'
import { inEditWindow } from '../model/permissions'
import type { Message, Reaction, Workspace } from '../model/types'
import type { Navigation } from '../navigation.svelte'
import { permissionText } from '../permission-strings'
import { readable } from '../plain'
import { t } from '../t'
import { EditSession } from './edit.svelte'

/** Returns the actions that the user may take on a message, in groups. The menu and the shortcuts both use them. */
export function messageActions(nav: Navigation, message: Message, inThread: boolean): MenuItem[][] {
  const copyText = {
    label: t.copyText,
    icon: Copy,
    shortcut: 'C',
    onselect: () => run(copy(readable(message.text, nav.workspace)), t.textCopied),
  }
  if (message.state !== 'sent') return [[copyText]]
  const channel = nav.workspace?.channel(message.channelId)
  const member = !!channel?.isMember
  const { deleted, following, saved, pinnedBy } = message
  const groups: (MenuItem | false)[][] = [
    [
      member &&
        !deleted && {
          label: t.markUnread,
          icon: MessageSquareDot,
          shortcut: 'U',
          onselect: () => run(message.markUnread(), t.markedUnread),
        },
      member &&
        !message.broadcastOf && {
          label: following ? t.unfollow : t.follow,
          icon: following ? BellOff : Bell,
          shortcut: 'F',
          onselect: () => run(message.follow(!following), following ? t.unfollowed : t.followed),
        },
      !deleted && {
        label: saved ? t.unsave : t.saveForLater,
        icon: saved ? BookmarkX : Bookmark,
        shortcut: 'A',
        onselect: () => toastOnError(message.save(!saved)),
      },
      !deleted && {
        label: t.remindMe,
        icon: Clock,
        onselect: () => toastOnError(import('../scheduled/schedule').then(({ remindOf }) => remindOf(nav, message))),
      },
      canReact(nav, message) && {
        label: pinnedBy ? t.unpin : t.pin,
        icon: pinnedBy ? PinOff : Pin,
        shortcut: 'P',
        onselect: () => toastOnError(message.pin(!pinnedBy)),
      },
    ],
    [
      message.reactions.length > 0 && {
        label: t.viewReactions,
        icon: Smile,
        onselect: () => (nav.overlay = { kind: 'reactions', message }),
      },
      !deleted && { label: t.forward, icon: Forward, onselect: () => (nav.overlay = { kind: 'forward', message }) },
      !deleted &&
        (inThread || !nav.route.view) &&
        !!(inThread ? channel?.canReply : channel?.canPost) && {
          label: t.quoteMessage,
          icon: Quote,
          shortcut: 'Q',
          onselect: () => void quote(nav.linkTo(message), inThread),
        },
      { label: t.copyLink, icon: Link, shortcut: 'L', onselect: () => run(copy(nav.linkTo(message)), t.linkCopied) },
      !!message.text && copyText,
      !deleted &&
        !message.mine && {
          label: t.whyNotified,
          icon: CircleHelp,
          onselect: () => (nav.overlay = { kind: 'why', message }),
        },
    ],
    appsUi(nav.workspace)?.messageShortcuts(nav.workspace, message) ?? [],
    [
      message.canEdit &&
        inEditWindow(nav.workspace, message.time) && {
          label: t.editMessage,
          icon: Pencil,
          shortcut: 'E',
          onselect: () => startEdit(nav, message, inThread),
        },
      message.canDelete && {
        label: t.deleteMessage,
        icon: Trash2,
        shortcut: 'Del',
        danger: true,
        onselect: () => confirmDelete(nav, message),
      },
    ],
  ]
  return groups.map((group) => group.filter((item) => item !== false)).filter((group) => group.length > 0)
}

function run(request: Promise<void>, confirmation: string) {
  toastOnError(request.then(() => toast(confirmation)))
}

async function copy(text: string) {
  await navigator.clipboard.writeText(text)
}

/** Adds a message's link to the draft of the channel or the thread. Readers see the message as its preview. */
async function quote(link: string, inThread: boolean) {
  await tick() // the menu returns the focus to its button first
  const composer = [...document.querySelectorAll('.composer')].at(inThread ? -1 : 0)
  composer?.dispatchEvent(new CustomEvent('quote', { detail: link }))
}

export function canReact(nav: Navigation, message: Message): boolean {
  return message.state === 'sent' && !message.deleted && !!nav.workspace?.channel(message.channelId)?.canReply
}

export function toggleReaction(message: Message, name: string): void {
  const on = !message.reactions.some((r) => r.name === name && r.mine)
  if (on) recordUse(name)
  toastOnError(message.react(name, on))
}

/** Lists up to `limit` users who reacted, followed by the number of others. */
export function reactorNames({ userIds, mine, count }: Reaction, workspace: Workspace, limit: number): string {
  const names = userIds
    .filter((id) => id !== workspace.me.id)
    .slice(0, limit)
    .map((id) => workspace.user(id).label)
  if (mine) names.push(t.you)
  return t.names(names, count - names.length)
}

/** Opens the message's thread. The channel's copy of a reply leads to the original. */
export function openThread(nav: Navigation, { channelId, id, threadRoot, broadcastOf }: Message): void {
  nav.openThread(channelId, broadcastOf?.rootId ?? (threadRoot || id), broadcastOf?.replyId)
}

export function startEdit(nav: Navigation, message: Message, inThread: boolean): void {
  if (!nav.workspace) return
  if (!inEditWindow(nav.workspace, message.time)) return void toast(permissionText.editWindowClosed)
  nav.editing = new EditSession(nav.workspace, message, inThread)
}

export function confirmDelete(nav: Navigation, message: Message): void {
  const composer = document.activeElement
    ?.closest('main, aside')
    ?.querySelector<HTMLElement>(`.composer :is(${textInput})`)
  async function run() {
    await message.delete()
    nav.overlay = undefined
    await tick()
    // The focused row is gone. Do not open the on-screen keyboard, though.
    if (!matchMedia('(pointer: coarse)').matches) composer?.focus()
  }
  nav.confirm({ title: t.deleteMessage, text: t.confirmDelete, action: t.delete, message, run })
}
