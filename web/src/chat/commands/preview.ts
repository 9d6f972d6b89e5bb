import { toInput, toMessageText } from '../messages/edit.svelte'
import { toApiError } from '../model/problem'
import type { Workspace } from '../model/types'
import { ensureTimeZone } from '../scheduled/api.svelte'
import { formatDue } from '../scheduled/times'
import { errorText } from './error-strings'
import { formatSchedule } from './reminders'
import { timeText } from './time-strings'

/** What the server makes of a command's time. */
export type Preview = { readonly time: string; readonly text?: string } | { readonly refusal: string }

/** Returns a command's result without running it. */
export async function requestPreview(workspace: Workspace, command: string, text: string, signal?: AbortSignal) {
  await ensureTimeZone(workspace)
  const body = { command, text: toMessageText(text, workspace) }
  return workspace.api.post<{ code?: string; args?: string[] }>('/api/v1/commands/preview', body, { signal })
}

/** Returns undefined if the command sets no time, or after an error that is not about the time. */
export async function loadPreview(
  workspace: Workspace,
  command: string,
  typed: string,
  signal: AbortSignal,
): Promise<Preview | undefined> {
  try {
    const { code, args = [] } = await requestPreview(workspace, command, typed, signal)
    if (code === 'dnd_preview') return { time: timeText.pausesUntil(formatDue(args[0] ?? '', args[1] ?? '')) }
    if (code !== 'reminder_preview') return undefined
    const [text = '', at = '', zone = '', repeat = ''] = args
    return { time: formatSchedule(at, zone, repeat), text: toInput(text, workspace) }
  } catch (err) {
    const { code = '', args = [], detail, message } = toApiError(err)
    if (code === 'time_missing' || detail.startsWith('usage:')) return { refusal: timeText.noTime }
    return /^(time|reminder_text)_/.test(code) ? { refusal: errorText[code]?.(...args) ?? message } : undefined
  }
}
