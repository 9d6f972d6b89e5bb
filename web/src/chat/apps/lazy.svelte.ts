import type { Workspace } from '../model/types'

let loaded = $state.raw<typeof import('./index')>()

/**
 * Returns the components for apps once they have loaded. They load only for a workspace that has apps, and for a guest,
 * who cannot list them.
 */
export function appsUi(workspace: Workspace | undefined): typeof loaded {
  const list = workspace?.apps?.list
  if (!list || (list.length === 0 && !workspace.me.guest)) return undefined
  // After a failure, the next reload of the list retries.
  if (!loaded) import('./index').then((ui) => (loaded = ui)).catch(() => undefined)
  return loaded
}
