import type { Workspace } from '../model/types'
import { parseRoute } from '../route'

/** A page that replaces the chat. Secrets come from the URL fragment, which browsers never send to a server. */
export type Screen =
  | { readonly kind: 'in' | 'setup' | 'invite' | 'reset'; readonly secret: string }
  | { readonly kind: 'confirm'; readonly secret: string; readonly workspace: string; readonly email: string }
  | { readonly kind: 'signin' | 'terminal' | 'callback'; readonly workspace: string }

/** The page for signing in to an additional workspace. */
export const signInPath = '/signin'

/** Returns the screen that a URL asks for, if any. */
export function screenOf(url: URL): Screen | undefined {
  const [, kind, secret] = /^#(in|setup|invite|reset)=(.+)/.exec(url.hash) ?? []
  if (secret) return { kind: kind as 'in' | 'setup' | 'invite' | 'reset', secret }
  const fragment = new URLSearchParams(url.hash.slice(1))
  const token = fragment.get('confirm')
  if (token)
    return { kind: 'confirm', secret: token, workspace: token.split('.')[0] ?? '', email: fragment.get('email') ?? '' }
  const callback = /^\/sso\/(\w+)\/callback$/.exec(url.pathname)?.[1]
  if (callback) return { kind: 'callback', workspace: callback }
  const workspace = url.searchParams.get('workspace') ?? ''
  if (url.pathname === '/terminal') return { kind: 'terminal', workspace }
  return url.pathname === signInPath ? { kind: 'signin', workspace } : undefined
}

export function isNamed(workspace: Workspace, slugOrId: string): boolean {
  return workspace.slug === slugOrId || workspace.id.split('.')[0] === slugOrId
}

/** Opens a path without loading the page again. */
export function goTo(path: string, { replace = false, workspaceId = '' } = {}): void {
  history[replace ? 'replaceState' : 'pushState'](workspaceId ? { workspaceId } : null, '', path)
  dispatchEvent(new PopStateEvent('popstate'))
}

export function currentPath(): string {
  return location.pathname + location.search + (location.hash.startsWith('#confirm=') ? location.hash : '')
}

/** Leaves the sign-in pages for the path that the user asked for, or for the workspace if the path is not its own. */
export function arrive(workspace: Workspace, path = currentPath()): void {
  const url = new URL(path, location.origin)
  const screen = screenOf(url)
  const wanted =
    screen?.kind === 'terminal' || screen?.kind === 'confirm'
      ? !screen.workspace || isNamed(workspace, screen.workspace)
      : isNamed(workspace, parseRoute(url).slug)
  const to = wanted
    ? url.pathname + url.search + (screen?.kind === 'confirm' ? url.hash : '')
    : `/w/${encodeURIComponent(workspace.slug)}`
  goTo(to, { replace: true, workspaceId: workspace.id })
}
