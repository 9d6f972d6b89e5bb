import { toast } from '../../ui/toasts.svelte'
import { parseCommand } from '../messages/command'
import { toMessageText } from '../messages/edit.svelte'
import { linkTarget } from '../model/message-links'
import { TimelineModel } from '../model/timeline.svelte'
import type { Message, Timeline, Workspace } from '../model/types'
import type { Navigation } from '../navigation.svelte'
import { create, timeZoneOf, type NewItem } from './api.svelte'
import { reminderPrefix } from './reminder'
import { s } from './strings'
import { formatDue, resolvePreset, type When } from './times'

/** The state of a composer. */
export interface Draft {
  readonly workspace: Workspace
  readonly channelId: string
  readonly timeline: Timeline
  readonly broadcast: boolean
  /** Called after the draft has been scheduled and cleared. */
  readonly onscheduled: () => void
}

function confirm(nav: Navigation, text: string) {
  toast(text, { action: { label: s.view, run: () => nav.openView('scheduled') } })
}

/** Schedules a composer's draft, which stays in the composer until the server has stored it. */
export async function scheduleDraft(nav: Navigation, draft: Draft, choice: 'tomorrow' | 'monday' | 'custom') {
  const { workspace, timeline } = draft
  const typed = timeline.draft
  if (timeline.attachments.items.length > 0) throw new Error(s.noFiles)
  if (!typed.trim()) throw new Error(s.needsText)
  if (parseCommand(typed)) throw new Error(s.noCommands)

  async function submit(when: When) {
    const item = await create(workspace, {
      kind: 'message',
      channel_id: draft.channelId,
      thread_root: (timeline instanceof TimelineModel && timeline.rootId) || undefined,
      broadcast: draft.broadcast,
      text: toMessageText(typed, workspace),
      ...when,
    })
    if (timeline.draft === typed) timeline.draft = ''
    timeline.broadcast = false
    draft.onscheduled()
    confirm(nav, s.scheduled(formatDue(item.at, item.time_zone)))
  }

  if (choice === 'custom') nav.overlay = { kind: 'time', reminder: false, submit }
  else await submit(resolvePreset(choice, timeZoneOf(workspace)))
}

/** Asks when to remind the user of a message. */
export function remindOf(nav: Navigation, { channelId, id }: Message): void {
  remind(nav, { about: { channel_id: channelId, message_id: id, origin: location.origin } })
}

/** Asks when to repeat a reminder that has arrived. Its last line can link to the message that it is about. */
export function snooze(nav: Navigation, reminder: Message, onset: () => void): void {
  const lines = reminder.text.replace(reminderPrefix, '').split('\n')
  const last = lines.at(-1) ?? ''
  const target = nav.workspace && !/\s/.test(last) ? linkTarget(last, nav.workspace) : undefined
  if (!target?.id) return remind(nav, { text: lines.join('\n') }, onset)
  const about = { channel_id: target.channelId, message_id: target.id, origin: location.origin }
  remind(nav, { text: lines.slice(0, -1).join('\n'), about }, onset)
}

function remind(nav: Navigation, content: Pick<NewItem, 'text' | 'about'>, onset?: () => void): void {
  const { workspace } = nav
  if (!workspace) return
  const submit = async (when: When) => {
    const item = await create(workspace, { kind: 'reminder', ...content, ...when })
    onset?.()
    confirm(nav, s.willRemind(formatDue(item.at, item.time_zone)))
  }
  nav.overlay = { kind: 'time', reminder: true, submit }
}
