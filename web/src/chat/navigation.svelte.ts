import { createContext } from 'svelte'
import { MediaQuery } from 'svelte/reactivity'
import { editedDialog } from '../ui/edits'
import {
  currentRoute,
  emptyRoute,
  formatRoute,
  linkedAccount,
  type AdminPage,
  type Pane,
  type Route,
  type View,
} from './route'
import type { Bookmark } from './channel/bookmarks'
import { textInput } from './focus'
import type { EditSession } from './messages/edit.svelte'
import type { StoredFile } from './model/file-types'
import type { RetentionPeriod } from './model/policy-types'
import type { App, Channel, Message, User, UserGroup, Workspace } from './model/types'
import type { When } from './scheduled/times'
import { t } from './t'

export type DialogName =
  | 'switcher'
  | 'browse'
  | 'create'
  | 'preferences'
  | 'keys'
  | 'direct'
  | 'settings'
  | 'profile'
  | 'status'
  | 'dnd'
  | 'notifications'
  | 'invite'

/** A destructive action that waits for the user's confirmation. */
export interface Confirmation {
  readonly title: string
  readonly text: string
  /** The label of the confirm button. */
  readonly action: string
  /** The affected message, shown as a preview. */
  readonly message?: Message
  run(): Promise<unknown>
}

/** A dialog or popover about a specific object. */
export type Overlay =
  | ({ readonly kind: 'confirm' } & Confirmation)
  | { readonly kind: 'emoji' }
  | { readonly kind: 'reactions' | 'why' | 'forward'; readonly message: Message }
  | { readonly kind: 'viewer'; readonly fileId: string; readonly files: () => readonly StoredFile[] }
  | { readonly kind: 'bookmark'; readonly channel: Channel; readonly bookmark?: Bookmark }
  | { readonly kind: 'retention'; readonly channelId: string; readonly period: RetentionPeriod }
  | { readonly kind: 'time'; readonly reminder: boolean; readonly submit: (when: When) => Promise<void> }
  | { readonly kind: 'section'; readonly sectionId?: string; readonly channelId?: string }
  | { readonly kind: 'user'; readonly user: User; readonly anchor: Element }
  | { readonly kind: 'group'; readonly group: UserGroup; readonly anchor: Element }

/** What the page stores with each entry of the browser's history. */
interface Entry {
  readonly workspaceId?: string
  /** The kind of screen in the previous entry, if this page has made that one too. */
  readonly from?: 'list' | 'other'
}

type Place = Omit<Route, 'slug'>

const home: Place = { channelId: '', messageId: '' }
const lastWorkspace = 'parley.workspace'
const lastChannel = (workspaceId: string) => `parley.channel.${workspaceId}`

/** The page's navigation and dialog state. It keeps the URL in sync. */
export class Navigation {
  route = $state.raw<Route>(emptyRoute)
  /** Identifies the session. The URL is ambiguous if two users are signed in to the same workspace. */
  #workspaceId = $state('')
  dialog = $state<DialogName>()
  overlay = $state.raw<Overlay>()
  /** The edit in progress. It is stored here because the list unmounts rows that scroll out of view. */
  editing = $state.raw<EditSession>()
  /** The workspace in which the user missed a notification before choosing whether to enable them. */
  missed = $state.raw<Workspace>()
  /** Incremented on each navigation, so that following the same link again scrolls to the message again. */
  visit = $state(0)
  /** True if the user has returned to the route, through the history, a reload or another workspace. */
  returned = false
  /** True if the user was moving through the page with the keyboard when the route changed. */
  byKeyboard = false
  /** The screen that `previous` leads to. */
  from = $state<Entry['from']>()
  /** The number of forms with unsaved changes. Leaving them needs a confirmation. */
  unsavedForms = 0
  /** Each workspace's last route outside the admin pages. */
  // eslint-disable-next-line svelte/prefer-svelte-reactivity -- nothing renders it
  readonly #lastRoutes = new Map<string, Route>()
  /** The thread that is open beside each channel. */
  // eslint-disable-next-line svelte/prefer-svelte-reactivity -- nothing renders it
  readonly #openThreads = new Map<string, Pane>()

  readonly #wide = new MediaQuery('min-width: 64rem')
  readonly #phone = new MediaQuery('max-width: 47.99rem')
  /** Reports whether the viewport is too narrow for both the sidebar and the messages. */
  get phone(): boolean {
    return this.#phone.current
  }

  /** Reports whether the viewport has room for a pane beside the messages. */
  get wide(): boolean {
    return this.#wide.current
  }

  constructor(readonly app: App) {
    // A link from outside the page leads to its message, even if this tab has a position in that channel.
    const [load] = performance.getEntriesByType('navigation') as PerformanceNavigationTiming[]
    this.#syncFromUrl(load?.type !== 'navigate')
  }

  readonly workspace: Workspace | undefined = $derived.by(() => {
    const { workspaces } = this.app
    const fits = workspaces.filter((w) => !this.route.slug || isNamed(w, this.route.slug))
    return fits.find((w) => w.id === this.#workspaceId) ?? fits[0] ?? workspaces[0]
  })

  /**
   * The channel in the main area. Except on phones, it defaults to the last opened channel, or else to #general,
   * to one that new users join, or to the first one.
   */
  readonly channelId: string = $derived.by(() => {
    const ws = this.workspace
    if (!ws || this.route.view || this.route.admin) return ''
    if (this.route.channelId && isNamed(ws, this.route.slug)) return this.route.channelId
    if (this.phone) return ''
    const last = localStorage.getItem(lastChannel(ws.id)) ?? ''
    const listed = [...ws.channels, ...ws.directs]
    const preferred = listed.find((c) => c.id === last) ?? ws.channels.find((c) => c.name === 'general')
    if (preferred) return preferred.id
    // The two lists arrive in either order, and the choice is kept.
    if (!ws.channelsLoaded && (ws.status === 'starting' || ws.status === 'online')) return ''
    return (ws.channels.find((c) => c.default) ?? listed[0])?.id ?? ''
  })

  readonly channel: Channel | undefined = $derived(this.workspace?.channel(this.channelId))

  get pane(): Pane | undefined {
    return this.route.pane
  }

  /** Starts following browser history navigation. Returns a function that stops it. */
  listen = (): (() => void) => {
    const follow = () => {
      const { workspace, route } = this
      this.#remember()
      const dialog = editedDialog()
      if ((this.unsavedForms === 0 && !dialog) || !workspace) return this.#syncFromUrl()
      // The browser has already left the entry, so this adds it again.
      history.pushState({ workspaceId: workspace.id, from: 'other' } satisfies Entry, '', formatRoute(route))
      if (dialog) dialog.confirmDiscard(() => history.back())
      else this.#confirmLeaving(() => history.back())
    }
    addEventListener('popstate', follow)
    return () => removeEventListener('popstate', follow)
  }

  #syncFromUrl(returned = true) {
    const state = history.state as Entry | null
    this.#workspaceId = state?.workspaceId ?? linkedAccount() ?? localStorage.getItem(lastWorkspace) ?? ''
    this.dialog = this.overlay = undefined
    this.#show(currentRoute(), state?.from, returned)
  }

  #show(route: Route, from: Entry['from'], returned: boolean) {
    const byKeyboard = !!document.activeElement?.matches(`:focus-visible:not(${textInput})`)
    Object.assign(this, { route, from, returned, byKeyboard })
    this.visit++
  }

  /** Records the current route, before the user leaves it. */
  #remember() {
    const { workspace, route } = this
    if (!workspace || route.admin || (route.slug && !isNamed(workspace, route.slug))) return
    this.#lastRoutes.set(workspace.id, route)
    if (route.view) return
    const key = `${workspace.id}/${route.channelId}`
    if (route.pane?.kind === 'thread') this.#openThreads.set(key, { kind: 'thread', rootId: route.pane.rootId })
    else this.#openThreads.delete(key)
  }

  #go(workspace: Workspace, place: Place, { replace = false, returned = false } = {}) {
    if (this.unsavedForms > 0) return this.#confirmLeaving(() => this.#go(workspace, place, { replace, returned }))
    this.#remember()
    const [route, old] = [{ ...place, slug: workspace.slug }, this.route]
    replace ||= workspace.id === this.#workspaceId && formatRoute(route) === formatRoute(old)
    const from = replace ? this.from : old.channelId || old.view || old.admin ? 'other' : 'list'
    this.#workspaceId = workspace.id
    if (this.overlay?.kind === 'user') this.overlay = undefined
    this.#show(route, from, returned)
    localStorage.setItem(lastWorkspace, workspace.id)
    if (route.channelId && !route.view) localStorage.setItem(lastChannel(workspace.id), route.channelId)
    history[replace ? 'replaceState' : 'pushState'](
      { workspaceId: workspace.id, from } satisfies Entry,
      '',
      formatRoute(route),
    )
  }

  #confirmLeaving(leave: () => void) {
    const run = async () => {
      this.unsavedForms = 0
      leave()
    }
    this.confirm({ title: t.unsaved, text: t.confirmUnsaved, action: t.discard, run })
  }

  /** Returns to where the user was in a workspace's chat. A phone shows its channel list. */
  openWorkspace(workspace: Workspace) {
    this.#remember()
    this.#go(workspace, (!this.phone && this.#lastRoutes.get(workspace.id)) || home, { returned: true })
  }

  /** Puts the default channel in the URL, so that changes to the channel list do not replace it while it is open. */
  keepChannel() {
    if (!this.workspace || !this.channelId || this.route.channelId) return
    if (this.route.slug && !isNamed(this.workspace, this.route.slug)) return
    this.#go(this.workspace, { ...this.route, channelId: this.channelId }, { replace: true })
  }

  /** Opens a channel. If there is room, its pins or files stay open, and the thread that it had returns. */
  openChannel(channelId: string, messageId = '', workspace = this.workspace) {
    if (!workspace) return
    const same = channelId === this.channelId
    const kept = same && (this.pane?.kind === 'pins' || this.pane?.kind === 'files') ? this.pane : undefined
    const thread = same || messageId ? undefined : this.#openThreads.get(`${workspace.id}/${channelId}`)
    this.#go(workspace, { channelId, messageId, pane: this.wide ? (kept ?? thread) : undefined })
  }

  /** Returns the URL of a place in the current workspace, for a link that can open in another tab. */
  href(place: Partial<Place>): string {
    return formatRoute({ ...home, ...place, slug: this.workspace?.slug ?? '' })
  }

  /** Opens the direct conversation with these users, creating it if necessary. */
  async openDirect(userIds: readonly string[]) {
    const workspace = this.workspace
    if (!workspace) return
    const others = userIds.filter((id) => id !== workspace.me.id)
    const wanted = others.length > 0 ? others : [workspace.me.id]
    // A conversation that is already open needs no request, so it is also available offline.
    const open = workspace.directs.find(
      ({ users, archived }) =>
        !archived && users.length === wanted.length && users.every(({ id }) => wanted.includes(id)),
    )
    const channel = open ?? (await workspace.openDirect(others))
    this.dialog = undefined
    this.openChannel(channel.id, '', workspace)
  }

  async closeDirect(channelId: string) {
    const workspace = this.workspace
    await workspace?.closeDirect(channelId)
    if (workspace === this.workspace && channelId === this.channelId) this.back()
  }

  openView(view: View) {
    if (this.workspace) this.#go(this.workspace, { channelId: '', messageId: '', view })
  }

  openAdmin(admin: AdminPage) {
    if (this.workspace) this.#go(this.workspace, { channelId: '', messageId: '', admin })
  }

  /** Opens a thread beside the current view, or else beside its channel. */
  openThread(channelId: string, rootId: string, replyId?: string, workspace = this.workspace) {
    const { view, query } = workspace === this.workspace ? this.route : home
    const pane = { kind: 'thread', rootId, replyId } as const
    if (workspace) this.#go(workspace, { channelId, messageId: '', view, query, pane })
  }

  showUser(user: User, anchor: Element) {
    this.overlay = { kind: 'user', user, anchor }
  }

  confirm(confirmation: Confirmation) {
    this.overlay = { kind: 'confirm', ...confirmation }
  }

  /** Opens a message in its channel, or a reply in its thread. */
  openMessage(message: Pick<Message, 'id' | 'channelId' | 'threadRoot'>, workspace = this.workspace) {
    if (message.threadRoot) this.openThread(message.channelId, message.threadRoot, message.id, workspace)
    else this.openChannel(message.channelId, message.id, workspace)
  }

  search(query: string) {
    const replace = this.route.view === 'search' && !this.route.query
    const place = { channelId: this.channelId || this.route.channelId, messageId: '', view: 'search', query } as const
    if (this.workspace) this.#go(this.workspace, place, { replace })
  }

  togglePane(kind: 'about' | 'pins' | 'files') {
    this.#setPane(this.pane?.kind === kind ? undefined : { kind })
  }

  closePane() {
    if (this.phone && this.from) history.back()
    else this.#setPane(undefined, this.phone)
  }

  #setPane(pane: Pane | undefined, replace = false) {
    const { view, query } = this.route
    const place = { channelId: this.channelId, messageId: '', view, query, pane }
    if (this.workspace) this.#go(this.workspace, place, { replace, returned: true })
  }

  /** Returns to the previous screen, or else to the channel list. */
  previous() {
    if (this.from) history.back()
    else if (this.workspace) this.#go(this.workspace, home, { replace: true })
  }

  /** Returns to the channel list on a phone, and to the default channel otherwise. */
  back() {
    if (this.workspace) this.#go(this.workspace, home)
  }

  linkTo(message: Message, workspace = this.workspace): string {
    const slug = workspace?.slug ?? ''
    const { channelId, id, threadRoot } = message
    const route: Route = threadRoot
      ? { slug, channelId, messageId: '', pane: { kind: 'thread', rootId: threadRoot, replyId: id } }
      : { slug, channelId, messageId: id }
    return location.origin + formatRoute(route)
  }
}

function isNamed(workspace: Workspace, slugOrId: string): boolean {
  return workspace.slug === slugOrId || workspace.id.split('.')[0] === slugOrId
}

/** Returns a link's click handler. It leaves a click with a modifier key to the browser, which opens another tab. */
export function inPage(open: () => void): (event: MouseEvent) => void {
  return (event) => {
    if (event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return
    event.preventDefault()
    open()
  }
}

export const [getNavigation, setNavigation] = createContext<Navigation>()
