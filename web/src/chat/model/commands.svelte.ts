import { parseBody } from './body'
import { TimelineModel } from './timeline.svelte'
import type { Command, Commands, Ephemeral, Timeline, Workspace } from './types'
import type { UserCache } from './users.svelte'
import type { EphemeralEvent } from './wire'

/** How long completion uses the list of commands before it loads the list again. */
const listTtlMs = 30_000
/** The number of ephemeral messages kept, in all channels together. */
const ephemeralsMax = 100

interface Deps extends Pick<Workspace, 'api'> {
  readonly userCache: Pick<UserCache, 'get' | 'namesVersion' | 'resolveOrLoad'>
}

export class CommandsModel implements Commands {
  #list?: readonly Command[]
  #loadedAt = -Infinity
  #loading?: Promise<void>
  #ephemerals = $state.raw<readonly { event: EphemeralEvent; message: Ephemeral }[]>([])

  constructor(readonly ws: Deps) {}

  async find(prefix: string, cachedOnly: boolean): Promise<readonly Command[]> {
    if (!cachedOnly && Date.now() - this.#loadedAt > listTtlMs) await this.#load().catch(() => undefined)
    return this.#list?.filter(({ name }) => name.startsWith(prefix.toLowerCase())) ?? []
  }

  #load(): Promise<void> {
    this.#loading ??= this.#fetch().finally(() => (this.#loading = undefined))
    return this.#loading
  }

  async #fetch(): Promise<void> {
    const { commands } = await this.ws.api.get<{ commands: Command[] }>('/api/v1/commands', { builtin: true })
    // The client runs /search itself, unless a bot has that command.
    if (!commands.some(({ name }) => name === 'search')) commands.push({ name: 'search', builtin: true })
    this.#list = commands.sort((a, b) => (a.name < b.name ? -1 : 1))
    this.#loadedAt = Date.now()
  }

  showResult(timeline: Timeline, id: string, text: string): void {
    if (!(timeline instanceof TimelineModel)) return
    // The result belongs after the newest message, even if this device's clock is behind.
    const ts = new Date(Math.max(Date.now(), timeline.items.at(-1)?.time ?? 0)).toISOString()
    const place = { channel_id: timeline.channel.id, thread_root: timeline.rootId }
    this.onEphemeral({ type: 'ephemeral', ephemeral_id: id, user_id: '', ts, text, ...place })
  }

  ephemerals(timeline: Timeline): readonly Ephemeral[] {
    if (!(timeline instanceof TimelineModel) || timeline.channel.noAccess) return []
    return this.#ephemerals
      .filter(({ event }) => event.channel_id === timeline.channel.id && (event.thread_root ?? '') === timeline.rootId)
      .map(({ message }) => message)
  }

  dismiss(id: string): void {
    this.#ephemerals = this.#ephemerals.filter(({ message }) => message.id !== id)
  }

  onEphemeral(event: EphemeralEvent): void {
    const { ephemeral_id: id, text, rich } = event
    const users = this.ws.userCache
    const message: Ephemeral = {
      id,
      channelId: event.channel_id,
      text,
      rich,
      time: Date.parse(event.ts),
      author: event.user_id ? users.get(event.user_id) : undefined,
      get body() {
        // Parse again once more usernames are known, because they decide what is a mention.
        void users.namesVersion
        return parseBody(text, users.resolveOrLoad)
      },
    }
    const kept = this.#ephemerals.filter(
      ({ event: old }) =>
        old.ephemeral_id !== id &&
        old.ephemeral_id !== event.replaces &&
        !(event.replace && old.command_id === event.command_id),
    )
    this.#ephemerals = text ? [...kept, { event, message }].slice(-ephemeralsMax) : kept
  }
}
