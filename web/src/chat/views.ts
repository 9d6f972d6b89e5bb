import {
  AtSign,
  Bell,
  Bookmark,
  Clock,
  Inbox,
  LayoutGrid,
  MessagesSquare,
  Pencil,
  Search,
  SmilePlus,
  Users,
  type IconNode,
} from 'lucide'
import type { Component } from 'svelte'
import type { Workspace } from './model/types'
import type { View } from './route'

interface ViewInfo {
  readonly icon: IconNode
  /** Loads the content below the page's header. */
  load?(): Promise<{ default: Component<{ workspace: Workspace }> }>
  /** Returns the number of unread entries. */
  unread?(workspace: Workspace): number
  /** Highlights the row without a badge. */
  readonly quiet?: boolean
  /** The view that links to this one, which then has no row of its own. */
  readonly parent?: View
  /** Reports whether the sidebar lists the view. By default, it does. */
  listed?(workspace: Workspace): boolean
}

/** Describes each view. A new view also needs its name in route.ts and its title in `t.views`. */
export const viewInfo: Record<View, ViewInfo> = {
  unreads: { icon: Inbox, load: () => import('./feeds/Unreads.svelte'), unread: (ws) => ws.unread, quiet: true },
  threads: { icon: MessagesSquare, load: () => import('./feeds/Threads.svelte'), unread: (ws) => ws.unreadThreads },
  updates: {
    icon: Bell,
    load: () => import('./feeds/ChannelUpdates.svelte'),
    unread: (ws) => ws.channelNotices?.items.length ?? 0,
    quiet: true,
    listed: (ws) => !!ws.channelNotices?.items.length,
  },
  mentions: { icon: AtSign, load: () => import('./feeds/Mentions.svelte'), unread: (ws) => ws.unreadMentions },
  reactions: { icon: SmilePlus, load: () => import('./feeds/Reactions.svelte'), parent: 'mentions' },
  drafts: { icon: Pencil, load: () => import('./feeds/Drafts.svelte') },
  saved: { icon: Bookmark, load: () => import('./feeds/Saved.svelte') },
  scheduled: { icon: Clock, load: () => import('./scheduled/Scheduled.svelte') },
  people: { icon: Users, load: () => import('./people/Directory.svelte') },
  apps: {
    icon: LayoutGrid,
    load: () => import('./apps/index').then((ui) => ({ default: ui.AppList })),
    listed: (ws) => !!ws.apps?.list?.length,
  },
  // It is in the initial download, so that its field catches the keystrokes right after the shortcut.
  search: { icon: Search, listed: () => false },
}
