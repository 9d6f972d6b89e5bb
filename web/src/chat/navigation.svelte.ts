import { createContext } from 'svelte'
import { MediaQuery } from 'svelte/reactivity'
import { currentRoute, emptyRoute, formatRoute, type Pane, type Route } from './route'
import type { App, Channel, Message, Workspace } from './model/types'

export type DialogName = 'switcher' | 'browse' | 'create' | 'preferences' | 'keys'

const lastWorkspace = 'parley.workspace'
const lastChannel = (workspaceId: string) => `parley.channel.${workspaceId}`

/** The page's navigation and dialog state. It keeps the URL in sync. */
export class Navigation {
  route = $state.raw<Route>(emptyRoute)
  /** Identifies the session. The URL is ambiguous if two users are signed in to the same workspace. */
  #workspaceId = $state('')
  dialog = $state<DialogName>()
  /** True if the user missed a mention or reply and has not yet chosen whether to enable notifications. */
  missed = $state(false)
  /** Incremented on each navigation, so that following the same link again scrolls to the message again. */
  visit = $state(0)

  readonly #phone = new MediaQuery('max-width: 47.99rem')
  /** Reports whether the viewport is too narrow for both the sidebar and the messages. */
  get phone(): boolean {
    return this.#phone.current
  }

  constructor(readonly app: App) {
    this.#syncFromUrl()
  }

  readonly workspace: Workspace | undefined = $derived.by(() => {
    const { workspaces } = this.app
    const fits = workspaces.filter((w) => !this.route.slug || w.slug === this.route.slug)
    return fits.find((w) => w.id === this.#workspaceId) ?? fits[0] ?? workspaces[0]
  })

  /** The channel in the URL. Except on phones, it defaults to the last opened channel or else the first one. */
  readonly channelId: string = $derived.by(() => {
    const ws = this.workspace
    if (!ws) return ''
    if (this.route.channelId && ws.slug === this.route.slug) return this.route.channelId
    if (this.phone) return ''
    const last = localStorage.getItem(lastChannel(ws.id)) ?? ''
    return ws.channel(last)?.isMember ? last : (ws.channels[0]?.id ?? '')
  })

  readonly channel: Channel | undefined = $derived(this.workspace?.channel(this.channelId))

  get pane(): Pane | undefined {
    return this.route.pane
  }

  /** Starts following browser history navigation. Returns a function that stops it. */
  listen = (): (() => void) => {
    const follow = () => this.#syncFromUrl()
    addEventListener('popstate', follow)
    return () => removeEventListener('popstate', follow)
  }

  #syncFromUrl() {
    const state = history.state as { workspaceId?: string } | null
    this.#workspaceId = state?.workspaceId ?? localStorage.getItem(lastWorkspace) ?? ''
    this.route = currentRoute()
    this.dialog = undefined
    this.visit++
  }

  #go(workspace: Workspace, route: Omit<Route, 'slug'>, replace = false) {
    this.#workspaceId = workspace.id
    this.route = { ...route, slug: workspace.slug }
    this.visit++
    localStorage.setItem(lastWorkspace, workspace.id)
    if (route.channelId) localStorage.setItem(lastChannel(workspace.id), route.channelId)
    history[replace ? 'replaceState' : 'pushState']({ workspaceId: workspace.id }, '', formatRoute(this.route))
  }

  openWorkspace(workspace: Workspace) {
    this.#go(workspace, { channelId: '', messageId: '' })
  }

  /** Opens a channel. The search pane stays open, except on phones. */
  openChannel(channelId: string, messageId = '', workspace = this.workspace) {
    if (!workspace) return
    const pane = this.pane?.kind === 'search' && !this.phone ? this.pane : undefined
    this.#go(workspace, { channelId, messageId, pane })
  }

  openThread(channelId: string, rootId: string, replyId?: string, workspace = this.workspace) {
    if (workspace) this.#go(workspace, { channelId, messageId: '', pane: { kind: 'thread', rootId, replyId } })
  }

  /** Opens a message in its channel, or a reply in its thread. */
  openMessage(message: Pick<Message, 'id' | 'channelId' | 'threadRoot'>, workspace = this.workspace) {
    if (message.threadRoot) this.openThread(message.channelId, message.threadRoot, message.id, workspace)
    else this.openChannel(message.channelId, message.id, workspace)
  }

  search(query: string) {
    const replace = this.pane?.kind === 'search'
    if (this.workspace) this.#setPane({ kind: 'search', query }, replace)
  }

  toggleDetails() {
    this.#setPane(this.pane?.kind === 'about' ? undefined : { kind: 'about' })
  }

  closePane() {
    this.#setPane(undefined)
  }

  #setPane(pane: Pane | undefined, replace = false) {
    if (this.workspace) this.#go(this.workspace, { channelId: this.channelId, messageId: '', pane }, replace)
  }

  /** Returns to the channel list on a phone. */
  back() {
    if (this.workspace) this.#go(this.workspace, { channelId: '', messageId: '' })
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

export const [getNavigation, setNavigation] = createContext<Navigation>()
