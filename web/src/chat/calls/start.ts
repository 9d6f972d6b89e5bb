import { toast } from '../../ui/toasts.svelte'
import { channelPath } from '../model/paths'
import { toApiError } from '../model/problem'
import type { Workspace } from '../model/types'
import type { Navigation } from '../navigation.svelte'
import { callText } from './strings'

/** Posts a link to a new call in a channel, and opens the call in a new tab. */
export async function startCall(
  nav: Navigation,
  workspace: Workspace,
  channelId: string,
  headers: Record<string, string>,
): Promise<void> {
  const body = { command: 'call', builtin: true }
  try {
    const path = `${channelPath(channelId)}/commands`
    const { result } = await workspace.api.post<{ result?: { open_url?: string } }>(path, body, { headers })
    // If the browser blocks the tab, the caller can still join from the posted message.
    if (result?.open_url) window.open(result.open_url, '_blank', 'noopener,noreferrer')
  } catch (err) {
    if (toApiError(err).field !== 'link_template') throw err
    workspace.callsOff = true
    const message = explainMissingTemplate(nav, workspace)
    if (message) throw new Error(message, { cause: err })
  }
}

/** Offers an admin the call settings and returns '', or returns the error message for any other user. */
export function explainMissingTemplate(nav: Navigation, workspace: Workspace): string {
  if (!workspace.me.admin) return callText.askAdmin
  toast(callText.notSetUp, {
    bad: true,
    action: { label: callText.openSettings, run: () => nav.openAdmin('settings') },
  })
  return ''
}
