import type { Api } from './api'
import type { Inbox } from './inbox.svelte'
import { Journal } from './journal'
import { toApiError } from './problem'
import { browserTimeZone } from './time-zone.svelte'
import { discard, upload } from './transfer'
import type * as T from './types'
import type { UserCache } from './users.svelte'
import type { PresenceSettings, WireDnd, WireUser } from './wire'

const path = '/api/v1/users/me'
const avatarTimeoutMs = 10 * 60_000

interface Deps extends Pick<T.Workspace, 'me'> {
  readonly api: Api
  readonly inbox: Pick<Inbox, 'preferences' | 'setPreferences'>
  readonly userCache: Pick<UserCache, 'update'>
}

/** The user's own profile and presence settings. The server reports when do not disturb starts and ends. */
export class AccountModel implements T.Account {
  #settings = $state.raw<Partial<PresenceSettings>>({})
  readonly #journal = new Journal<PresenceSettings>()
  #writing: Promise<void> = Promise.resolve()

  constructor(readonly ws: Deps) {}

  get preferences(): T.Preferences {
    return this.ws.inbox.preferences
  }

  setPreferences(change: Partial<T.Preferences>): Promise<void> {
    return this.ws.inbox.setPreferences(change)
  }

  updateProfile({ displayName, timeZone, ...others }: Partial<T.Profile>): Promise<void> {
    return this.#patch({ display_name: displayName, time_zone: timeZone, ...others })
  }

  async setAvatar(picture: File | undefined): Promise<void> {
    const { api, userCache } = this.ws
    const file = picture && (await upload(api, picture, { id: '', sent: 0 }, AbortSignal.timeout(avatarTimeoutMs)))
    try {
      const body = file && { file_id: file.id }
      userCache.update([await api.call<WireUser>(file ? 'PUT' : 'DELETE', `${path}/avatar`, { body })])
    } catch (err) {
      if (file && !toApiError(err).outcomeUnknown) discard(api, file.id, true)
      throw err
    }
  }

  setStatus(status: T.UserStatus | undefined): Promise<void> {
    const { text = '', emoji = '', expires = 0 } = status ?? {}
    return this.#patch({ status_text: text, status_emoji: emoji, status_expires_ts: timestamp(expires) })
  }

  async #patch(body: Partial<WireUser>): Promise<void> {
    this.ws.userCache.update([await this.ws.api.call<WireUser>('PATCH', path, { body })])
  }

  get away(): boolean {
    return this.#settings.away ?? false
  }

  setAway(away: boolean): Promise<void> {
    return this.#write(() => this.ws.api.call('PUT', `${path}/presence`, { body: { away } }))
  }

  get dnd(): T.DoNotDisturb {
    const { active = false, snooze_until_ts, schedule } = this.#settings.dnd ?? {}
    const until = Date.parse(snooze_until_ts ?? '')
    return { active, snoozeUntil: until > Date.now() ? until : 0, schedule }
  }

  /** Reports whether do not disturb is active, asking the server if the stream has not delivered the settings yet. */
  async isPaused(): Promise<boolean> {
    const dnd = this.#settings.dnd ?? (await this.ws.api.get<WireDnd>(`${path}/dnd`).catch(() => undefined))
    return dnd?.active ?? false
  }

  snooze(until: number): Promise<void> {
    return this.#changeDnd({ snooze_until_ts: timestamp(until) })
  }

  async setSchedule(schedule: T.Schedule | undefined): Promise<void> {
    if (schedule && !this.ws.me.timeZone) await this.updateProfile({ timeZone: browserTimeZone() })
    await this.#changeDnd({ schedule })
  }

  /** Changes the snooze or the schedule. The API replaces both, so this reads the other one first. */
  #changeDnd(change: Partial<WireDnd>): Promise<void> {
    const { api } = this.ws
    return this.#write(async () => {
      const { snooze_until_ts, schedule } = await api.get<WireDnd>(`${path}/dnd`)
      return { dnd: await api.call<WireDnd>('PUT', `${path}/dnd`, { body: { snooze_until_ts, schedule, ...change } }) }
    })
  }

  /** Runs requests one at a time and applies their responses. */
  #write(request: () => Promise<Partial<PresenceSettings>>): Promise<void> {
    const run = () =>
      this.#journal.run(request, (response, events) => {
        this.#settings = { ...this.#settings, ...response, ...events.at(-1) }
      })
    return (this.#writing = this.#writing.then(run, run))
  }

  apply(settings: PresenceSettings): void {
    this.#journal.record(settings)
    this.#settings = settings
  }
}

function timestamp(ms: number): string | undefined {
  return ms ? new Date(ms).toISOString() : undefined
}
