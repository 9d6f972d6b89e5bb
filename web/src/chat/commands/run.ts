import { toast } from '../../ui/toasts.svelte'
import { clientId } from '../apps/client-id'
import type { TypedCommand } from '../messages/command'
import { commandText } from '../messages/command-strings'
import { toMessageText } from '../messages/edit.svelte'
import { idempotencyKey } from '../model/api'
import { channelPath } from '../model/paths'
import { toApiError, type ApiError } from '../model/problem'
import { TimelineModel } from '../model/timeline.svelte'
import type { Timeline, Workspace } from '../model/types'
import type { Navigation } from '../navigation.svelte'
import { ensureTimeZone } from '../scheduled/api.svelte'
import { t } from '../t'
import { describe, findCommand } from './describe'
import { errorText } from './error-strings'
import { runLocally } from './local'
import { s } from './strings'

interface Context {
  readonly nav: Navigation
  readonly workspace: Workspace
  readonly channelId: string
  readonly timeline: Timeline
  readonly broadcast: boolean
}

interface CommandRun {
  command_id: string
  result?: { text?: string; code?: string; args?: string[]; open_channel_id?: string }
}

/** The built-in commands whose arguments contain a message, in which #name becomes a link. */
const takesMessage = new Set(['me', 'shrug', 'msg', 'dm', 'remind'])

/** The key of each timeline's last request that may have been applied. The server combines it with the command. */
const unconfirmedKeys = new WeakMap<Timeline, Record<string, string>>()

/** Runs a command and shows its result. Returns an error message, or '' if the command ran. */
export async function runCommand(context: Context, { name, text }: TypedCommand): Promise<string> {
  const { workspace, channelId, timeline, broadcast } = context
  if (await runLocally(context, { name, text })) return ''
  const known = await findCommand(workspace, name, true)
  const body = {
    command: name,
    text: takesMessage.has(name) && (!known || known.builtin) ? toMessageText(text, workspace) : text,
    thread_root: (timeline instanceof TimelineModel && timeline.rootId) || undefined,
    broadcast: broadcast || undefined,
    client_id: clientId(),
  }
  const headers = unconfirmedKeys.get(timeline) ?? idempotencyKey()
  unconfirmedKeys.delete(timeline)
  try {
    if (name === 'remind' || name === 'dnd') await ensureTimeZone(workspace)
    showResult(context, await workspace.api.post<CommandRun>(`${channelPath(channelId)}/commands`, body, { headers }))
    return ''
  } catch (err) {
    const error = toApiError(err)
    if (error.retryable) unconfirmedKeys.set(timeline, headers)
    return explain(context, name, error)
  }
}

function showResult({ nav, workspace, channelId, timeline }: Context, { command_id, result }: CommandRun) {
  const { code = '', args = [], open_channel_id } = result ?? {}
  const text = s.results[code]?.(...args) ?? result?.text
  const stillOpen = nav.workspace === workspace && nav.channelId === channelId
  if (open_channel_id && stillOpen) nav.openChannel(open_channel_id)
  if (!text) return
  if (code !== 'left' && code !== 'closed') return workspace.commands?.showResult(timeline, command_id, text)
  toast(text)
  if (stillOpen) nav.back()
}

async function explain({ nav, workspace, channelId }: Context, name: string, error: ApiError): Promise<string> {
  if (error.kind === 'offline') return commandText.offline(name)
  if (error.field === 'link_template') return (await import('../calls/start')).explainMissingTemplate(nav, workspace)
  const translated = errorText[error.code ?? '']?.(...(error.args ?? []))
  if (translated) return translated
  const command = await findCommand(workspace, name, error.retryable)
  if (error.field === 'command' || (error.kind === 'not_found' && !command?.builtin)) return s.unknown(name)
  if (!command?.builtin) return error.message
  if (error.detail.startsWith('usage:')) return s.usage(describe(command).syntax)
  const channel = workspace.channel(channelId)
  if (name === 'leave' && error.kind === 'conflict' && channel?.private) {
    const run = () => workspace.leave(channelId, true).then(() => nav.back())
    nav.confirm({ title: t.leaveChannel, text: t.leaveLast(channel.name), action: t.leave, run })
    return ''
  }
  return error.message
}
