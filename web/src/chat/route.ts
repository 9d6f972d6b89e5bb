/** The content of the side pane. */
export type Pane =
  | { readonly kind: 'thread'; readonly rootId: string; readonly replyId?: string }
  | { readonly kind: 'about' | 'pins' | 'files' }

/** The lists that replace the channel in the main area. */
export const views = [
  'unreads',
  'threads',
  'mentions',
  'reactions',
  'updates',
  'drafts',
  'saved',
  'scheduled',
  'people',
  'apps',
  'search',
] as const
export type View = (typeof views)[number]

/** The admin pages, in menu order. Each name is the last part of the page's URL. */
export const adminPages = [
  'members',
  'groups',
  'invitations',
  'channels',
  'permissions',
  'sign-in',
  'directory',
  'settings',
  'integrations',
  'import',
  'export',
  'audit',
] as const
export type AdminPage = (typeof adminPages)[number]

/** The navigation state encoded in the URL, used for links and browser history. */
export interface Route {
  /** The workspace's slug. A link in a notification can have its ID instead. */
  readonly slug: string
  readonly channelId: string
  /** The message to scroll to and highlight. */
  readonly messageId: string
  /** If set, `channelId` only identifies the channel of the thread in the pane, or the one that a search began in. */
  readonly view?: View
  /** The text of the search view. */
  readonly query?: string
  readonly pane?: Pane
  /** The admin page that replaces the chat. */
  readonly admin?: AdminPage
}

export const emptyRoute: Route = { slug: '', channelId: '', messageId: '' }

/** Returns the route for the current URL. */
export function currentRoute(): Route {
  return parseRoute(new URL(location.href))
}

/** Returns the `Workspace.id` in the URL of a page that a notification has opened. */
export function linkedAccount(): string | null {
  return new URLSearchParams(location.search).get('account')
}

/**
 * Parses a URL such as `/w/acme/C1/M1?thread=M2&reply=M3`, `/w/acme/C1?search=deploy` or `/w/acme/admin/audit`. Other
 * paths give the empty route.
 */
export function parseRoute(url: URL): Route {
  const [start, slug = '', channelId = '', messageId = ''] = url.pathname.split('/').slice(1).map(decoded)
  if (start !== 'w') return emptyRoute
  if (channelId === 'admin') {
    return { ...emptyRoute, slug, admin: adminPages.find((name) => name === messageId) ?? adminPages[0] }
  }
  const query = url.searchParams.get('search') ?? undefined
  const view = query === undefined ? views.find((name) => name === url.searchParams.get('view')) : 'search'
  return { slug, channelId, messageId, view, query, pane: paneOf(url.searchParams) }
}

function paneOf(query: URLSearchParams): Pane | undefined {
  const rootId = query.get('thread')
  if (rootId) return { kind: 'thread', rootId, replyId: query.get('reply') ?? undefined }
  if (query.has('pins')) return { kind: 'pins' }
  if (query.has('files')) return { kind: 'files' }
  return query.has('about') ? { kind: 'about' } : undefined
}

export function formatRoute({ slug, channelId, messageId, view, query: text, pane, admin }: Route): string {
  if (!slug) return '/'
  if (admin) return `/w/${encodeURIComponent(slug)}/admin/${admin}`
  const path = ['w', slug, channelId, messageId].filter(Boolean).map(encodeURIComponent).join('/')
  const query = new URLSearchParams()
  if (view === 'search') query.set('search', text ?? '')
  else if (view) query.set('view', view)
  if (pane?.kind === 'thread') {
    query.set('thread', pane.rootId)
    if (pane.replyId) query.set('reply', pane.replyId)
  }
  if (pane?.kind === 'about' || pane?.kind === 'pins' || pane?.kind === 'files') query.set(pane.kind, '')
  return `/${path}${query.size ? `?${query}` : ''}`
}

function decoded(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    return part
  }
}
