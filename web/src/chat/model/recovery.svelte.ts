import type { Channels } from './channels.svelte'
import type { DataLoss, Recovery } from './policy-types'
import type { Row, Store } from './store'
import type { Workspace } from './types'

/** A rev is the workspace's timeline times this, plus a counter. See docs/api/protocol.md. */
const revsPerTimeline = 2 ** 39
const lockPath = '/api/v1/admin/lock'

interface TimelineRow extends Row {
  timeline: number
}

interface WireLock {
  locked: boolean
  loss?: { cause: DataLoss['cause']; from_ts?: string; until_ts: string }
}

interface Deps extends Pick<Workspace, 'api' | 'me'> {
  readonly store: Pick<Store, 'get' | 'transact'>
  readonly channelList: Pick<Channels, 'mine' | 'markDirty' | 'save'>
}

/** Handles a forced failover or a restore, after which the server may lack changes that this browser has seen. */
export class RecoveryModel implements Recovery {
  unreviewed = $state.raw<DataLoss>()
  /** The server's timeline when the stored read positions were current. */
  #timeline = 0
  #lockIsStale = $state(false)

  constructor(readonly ws: Deps) {}

  async open(): Promise<void> {
    this.#timeline = (await this.ws.store.get<TimelineRow>('about', 'timeline'))?.timeline ?? 0
  }

  onHello(urev: number): void {
    const timeline = Math.floor(urev / revsPerTimeline)
    this.#lockIsStale = timeline > 0
    if (timeline === this.#timeline) return
    this.#timeline = timeline
    const { channelList, store } = this.ws
    // A read position only moves forward, so one in a lost message would hide the server's read state.
    for (const c of channelList.mine) {
      c.forgetReadState()
      channelList.markDirty(c)
    }
    const row: TimelineRow = { id: 'timeline', timeline }
    void channelList
      .save()
      .then(() => store.transact([], () => ({ put: [['about', row]] })))
      .catch(() => undefined) // the next start repeats this
  }

  async load(): Promise<void> {
    if (!this.#lockIsStale || !this.ws.me.admin) return
    const { locked, loss } = await this.ws.api.get<WireLock>(lockPath)
    this.#lockIsStale = locked // another admin may unlock the workspace
    this.unreviewed =
      locked && loss
        ? { cause: loss.cause, from: Date.parse(loss.from_ts ?? '') || undefined, until: Date.parse(loss.until_ts) }
        : undefined
  }

  async unlock(): Promise<void> {
    await this.ws.api.call('DELETE', lockPath)
    this.#lockIsStale = false
    this.unreviewed = undefined
  }
}
