/** The JSON of interactions. The server defines it in internal/wire/chat/interactions.go. */
import type { Message } from '../model/types'

/** Identifies the message, ephemeral message or view that contains a control. */
export interface ControlContainer {
  readonly channel_id?: string
  readonly message_id?: string
  readonly ephemeral_id?: string
  readonly view_id?: string
}

/** Returns the container of a message. For the channel's copy of a reply, that is the reply. */
export function messageContainer({ channelId, id, broadcastOf }: Message): ControlContainer {
  return { channel_id: channelId, message_id: broadcastOf?.replyId ?? id }
}

export interface InteractionRequest extends ControlContainer {
  readonly type:
    | 'block_actions'
    | 'block_suggestion'
    | 'view_submission'
    | 'view_closed'
    | 'shortcut'
    | 'message_action'
    | 'app_home_opened'
  readonly attachment_id?: number
  readonly callback_id?: string
  readonly block_id?: string
  readonly action_id?: string
  readonly query?: string
  readonly inputs?: readonly Input[]
}

export interface Input {
  readonly block_id: string
  readonly action_id: string
  readonly values: readonly string[]
  readonly labels?: readonly string[]
}

export interface InteractionResult {
  /** The reasons why the app rejected a submission, by block ID. */
  readonly errors?: Readonly<Record<string, string>>
  readonly options?: readonly { readonly text: string; readonly value: string; readonly group?: string }[]
  readonly modals?: ModalStack
}

/** A modal or a Home tab. */
export interface View {
  readonly id: string
  readonly app_id: string
  readonly hash: string
  /** Slack's view. */
  readonly content: unknown
}

export interface ModalStack {
  readonly version: number
  readonly client_id?: string
  /** The last one is on top. */
  readonly views: readonly View[] | null
}
