import { untrack } from 'svelte'
import { linkedMessage } from '../model/message-links'
import type { Message, Workspace } from '../model/types'
import { linkChannels } from './complete'
import { restoreMentions, showMentions, type Mentions } from './mentions'

/** The server's limit on message length. */
export const maxLength = 40_000

/** Converts the editor's content to the text that is sent. */
export function toMessageText(input: string, workspace: Workspace): string {
  return linkChannels(input.replace(/^\s*\n/, '').trimEnd(), workspace)
}

/** Shows channel links as `#name` again, wherever saving is certain to restore the same link. */
export function toInput(text: string, workspace: Workspace): string {
  const input = text.replace(/<#(\w+)(?:\|[^<>]*)?>/g, (link, id: string) => {
    const channel = workspace.channels.find((c) => c.id === id)
    return channel ? `#${channel.name}` : link
  })
  return linkChannels(input, workspace) === linkChannels(text, workspace) ? input : text
}

const keyOf = (message: Message) => `${message.channelId}/${message.id}`
/** The key in `Workspace.edits` that names the row with the open editor. */
const openKey = 'open'
const rowOf = (message: Message, inThread: boolean) => `${keyOf(message)}/${inThread}`

/** Reports whether a row had the open editor when the page was reloaded. */
export function wasEditing(workspace: Workspace, message: Message, inThread: boolean): boolean {
  return workspace.edits.get(openKey) === rowOf(message, inThread)
}

/** The unsaved edit of one message. It continues an earlier one that was neither saved nor canceled. */
export class EditSession {
  text = $state('')
  /** The IDs of the files that saving removes. */
  removed = $state.raw<readonly string[]>([])
  /** The text of the message's saved version. */
  original: string
  readonly #mentions: Mentions
  /** The first and the last line, if they link to messages. Their cards stay visible, so the editor omits them. */
  readonly #links: readonly string[][]
  /** The version that saving replaces. */
  version: number
  /** True once the editor has taken focus. It must not do so again when its row scrolls back into view. */
  focused = false
  /** The element that gets the focus back afterwards. */
  readonly opener = document.activeElement as HTMLElement | null

  constructor(
    readonly workspace: Workspace,
    readonly message: Message,
    /** Distinguishes a thread's root in the pane from the same message in the channel. */
    readonly inThread: boolean,
  ) {
    const lines = message.text.split('\n')
    const cutLink = (index: number) => {
      const link = linkedMessage(/^http\S+$/.exec(lines.at(index) ?? '')?.[0] ?? '', workspace)
      return link && !message.removedPreviews.includes(link.id) ? lines.splice(index, 1) : []
    }
    this.#links = [cutLink(0), cutLink(-1)]
    const { text, mentions } = showMentions(toInput(lines.join('\n'), workspace), (id) => workspace.user(id).name)
    this.text = this.original = text
    this.#mentions = mentions
    this.version = message.version
    Object.assign(this, JSON.parse(workspace.edits.get(keyOf(message)) || '{}'))
  }

  /** Stores the edit for a reload, or for the next time that the user edits this message. */
  store(): void {
    const { workspace, message, text, removed, version } = this
    const changed = text !== this.original || removed.length > 0
    untrack(() => {
      workspace.edits.set(keyOf(message), changed ? JSON.stringify({ text, removed, version }) : '')
      workspace.edits.set(openKey, rowOf(message, this.inThread))
    })
  }

  /** Deletes the stored edit. */
  end(): void {
    const { workspace, message } = this
    workspace.edits.set(keyOf(message), '')
    if (wasEditing(workspace, message, this.inThread)) workspace.edits.set(openKey, '')
  }

  /** The text that saving sends. */
  get messageText(): string {
    const text = toMessageText(restoreMentions(this.text, this.#mentions), this.workspace)
    return this.#links
      .toSpliced(1, 0, text ? [text] : [])
      .flat()
      .join('\n')
  }

  /** Reports whether this row shows the editor. */
  isFor(message: Message, inThread: boolean): boolean {
    return (
      message.id === this.message.id &&
      message.channelId === this.message.channelId &&
      inThread === this.inThread &&
      message.canEdit
    )
  }
}
