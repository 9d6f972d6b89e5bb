import type { ChannelNotice, ChannelNotices } from './notice-types'
import type { Workspace } from './types'

const path = '/api/v1/channel_notices'
/** A burst of changes shares one request. */
const reloadDelayMs = 150

/** Mirrors the newest page of the notices that the user has not dismissed. */
export class ChannelNoticesModel implements ChannelNotices {
  items = $state.raw<readonly ChannelNotice[]>([])
  #timer?: ReturnType<typeof setTimeout>
  /** Identifies the latest request or dismissal, so that an older response is ignored. */
  #version = 0
  /** True until the latest request has succeeded. */
  #stale = true

  constructor(readonly ws: Pick<Workspace, 'api'>) {}

  added(channelId: string): ChannelNotice | undefined {
    return this.items.find((n) => n.kind === 'added' && n.channel_id === channelId)
  }

  /**
   * Reloads the notices unless they are known to be current. A new notice comes with a channel change, but the event
   * for a dismissal is not replayed.
   */
  onConnected(missedChanges: boolean): void {
    if (missedChanges || this.#stale || this.items.length > 0) this.invalidate()
  }

  invalidate(): void {
    this.stop()
    this.#timer = setTimeout(() => void this.#load().catch(() => undefined), reloadDelayMs)
  }

  stop(): void {
    clearTimeout(this.#timer)
  }

  async #load(): Promise<void> {
    const version = ++this.#version
    this.#stale = true
    const { notices } = await this.ws.api.get<{ notices: ChannelNotice[] }>(path)
    if (version !== this.#version) return
    this.items = notices
    this.#stale = false
  }

  async dismiss(notices: readonly ChannelNotice[]): Promise<void> {
    const ids = notices.map((n) => n.id)
    this.#version++
    this.#stale = true
    this.items = this.items.filter((n) => !ids.includes(n.id))
    await this.ws.api.post(`${path}/dismiss`, { ids })
    this.invalidate()
  }
}
