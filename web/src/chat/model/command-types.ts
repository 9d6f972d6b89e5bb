import type { Rich } from './rich-types'
import type { Block, Timeline, User } from './types'

/** A slash command. `name` has no slash. */
export interface Command {
  readonly name: string
  readonly description?: string
  readonly usage_hint?: string
}

/** A bot's message that only this user sees. It is lost when the page reloads. */
export interface Ephemeral {
  readonly id: string
  readonly time: number
  readonly author: User
  readonly text: string
  readonly body: readonly Block[]
  readonly rich?: Rich
}

/** The event that delivers an ephemeral message. */
export interface EphemeralEvent {
  type: 'ephemeral'
  ephemeral_id: string
  channel_id: string
  thread_root?: string
  user_id: string
  ts: string
  /** Empty if the event only removes earlier responses. */
  text: string
  rich?: Rich
  command_id?: string
  replace?: boolean
}

/** The workspace's slash commands, and the ephemeral messages that bots have sent to the user. */
export interface Commands {
  /** Returns the commands whose names start with `prefix`. With `cachedOnly`, it does not wait for the server. */
  find(prefix: string, cachedOnly: boolean): Promise<readonly Command[]>
  /** Reports whether a command exists. It rejects if the server cannot be asked and never has been. */
  exists(name: string): Promise<boolean>
  /** Runs a command and resolves when its bot has acknowledged it. */
  run(timeline: Timeline, name: string, text: string): Promise<void>
  /** Returns a timeline's ephemeral messages, oldest first. */
  ephemerals(timeline: Timeline): readonly Ephemeral[]
  dismiss(id: string): void
}
