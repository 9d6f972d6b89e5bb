import type { Retention, RetentionImpact, RetentionPeriod } from './policy-types'
import { translatedError } from './problem'
import type { Workspace } from './types'
import type { WireRetentionResult } from './wire'

const dryRunPagesMax = 10_000
const dryRunTimeoutMs = 60_000

/** The retention periods of a workspace and its channels. No event reports changes, so each view loads them again. */
export class RetentionModel implements Retention {
  #periods = $state.raw<ReadonlyMap<string, RetentionPeriod>>(new Map())

  constructor(readonly ws: Pick<Workspace, 'api'>) {}

  get(channelId: string): RetentionPeriod | undefined {
    return this.#periods.get(channelId)
  }

  async load(channelId: string): Promise<RetentionPeriod> {
    const period = await this.ws.api.get<RetentionPeriod>(`/api/v1${pathOf(channelId)}`)
    this.#store(channelId, period)
    return period
  }

  async set(channelId: string, days: number | null): Promise<void> {
    this.#store(channelId, await this.ws.api.call('PUT', `/api/v1/admin${pathOf(channelId)}`, { body: { days } }))
  }

  #store(channelId: string, { days, inherited }: RetentionPeriod): void {
    const periods = new Map(this.#periods).set(channelId, { days, inherited })
    if (!channelId) for (const [id, period] of periods) if (period.inherited) periods.set(id, { ...period, days })
    this.#periods = periods
  }

  async dryRun(channelId: string, days: number | null): Promise<RetentionImpact> {
    const sum = { channels: 0, messages: 0, files: 0, fileBytes: 0, atLeast: false }
    let after: string | undefined
    for (let n = 0; n < dryRunPagesMax; n++) {
      const page = await this.ws.api.call<WireRetentionResult>('PUT', `/api/v1/admin${pathOf(channelId)}`, {
        body: { days, dry_run: true, after },
        timeoutMs: dryRunTimeoutMs,
      })
      sum.channels += page.channels ?? 0
      sum.messages += page.messages ?? 0
      sum.files += page.files ?? 0
      sum.fileBytes += page.file_bytes ?? 0
      sum.atLeast ||= page.at_least ?? false
      after = page.next
      if (!after) return { ...sum, days: page.days, inherited: page.inherited }
    }
    throw translatedError('internal', 'the dry run did not finish; set the period for each channel instead')
  }
}

function pathOf(channelId: string): string {
  return channelId ? `/channels/${encodeURIComponent(channelId)}/retention` : '/retention'
}
