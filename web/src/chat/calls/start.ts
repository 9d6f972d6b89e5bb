import { toast } from '../../ui/toasts.svelte'
import { idempotencyKey } from '../model/api'
import { channelPath } from '../model/paths'
import { toApiError } from '../model/problem'
import type { Workspace } from '../model/types'
import type { Navigation } from '../navigation.svelte'
import { callText } from './strings'

/** Posts a link to a new call in a channel. */
export async function startCall(nav: Navigation, workspace: Workspace, channelId: string): Promise<void> {
  const body = { command: 'call', builtin: true }
  try {
    await workspace.api.post(`${channelPath(channelId)}/commands`, body, { headers: idempotencyKey() })
  } catch (err) {
    if (toApiError(err).field !== 'link_template') throw err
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
