import { deviceName } from './device'
import { channelPath } from './paths'
import type * as T from './policy-types'
import { toApiError } from './problem'
import type { Workspace } from './types'
import type { WireNotificationSettings } from './wire'

const settingsPath = '/api/v1/notifications/settings'
const devicesPath = '/api/v1/devices'
/** The server waits for the push services and the mail server before it responds. */
const testTimeoutMs = 40_000

/** How long the client relies on settings that another device may have changed. */
export const settingsMaxAgeMs = 60_000

/** The user's notification settings and push devices. */
export class NotificationsModel implements T.Notifications {
  settings = $state.raw<T.NotificationSettings>()
  #loadedAt = 0
  #loading?: Promise<T.NotificationSettings>
  #queue: Promise<unknown> = Promise.resolve()

  constructor(readonly ws: Pick<Workspace, 'api'>) {}

  /** Runs requests one at a time, so that an older response never replaces a newer one. */
  #enqueue<R>(work: () => Promise<R>): Promise<R> {
    return (this.#queue = this.#queue.then(work, work))
  }

  async load(maxAgeMs = 0): Promise<T.NotificationSettings> {
    if (this.#loading) return this.#loading
    if (Date.now() - this.#loadedAt < maxAgeMs && this.settings) return this.settings
    return (this.#loading = this.#request('GET').finally(() => (this.#loading = undefined)))
  }

  async update(change: Partial<T.NotificationChoices>): Promise<void> {
    await this.#request('PATCH', change)
  }

  #request(method: string, body?: unknown): Promise<T.NotificationSettings> {
    return this.#enqueue(async () => {
      const s = await this.ws.api.call<WireNotificationSettings>(method, settingsPath, { body })
      this.#loadedAt = Date.now()
      return (this.settings = {
        level: s.level,
        keywords: s.keywords ?? [],
        threads: s.threads,
        email: s.email,
        channels: s.channels ?? {},
        emailAddress: s.email_address ?? '',
        emailAvailable: s.email_available,
        vapidKey: s.vapid_public_key,
        hideText: s.hide_text,
      })
    })
  }

  channel(channelId: string): Promise<T.ChannelNotifications> {
    return this.#channelRequest('GET', channelId)
  }

  updateChannel(channelId: string, change: Partial<T.ChannelNotifications>): Promise<T.ChannelNotifications> {
    return this.#channelRequest('PATCH', channelId, change)
  }

  #channelRequest(method: string, channelId: string, body?: unknown): Promise<T.ChannelNotifications> {
    return this.#enqueue(async () => {
      const path = `${channelPath(channelId)}/notifications`
      const result = await this.ws.api.call<T.ChannelNotifications>(method, path, { body })
      const channels = Object.entries(this.settings?.channels ?? {}).filter(([id]) => id !== channelId)
      if (result.level !== 'default') channels.push([channelId, result.level])
      this.settings &&= { ...this.settings, channels: Object.fromEntries(channels) }
      return result
    })
  }

  setHideText(hideText: boolean): Promise<void> {
    return this.#enqueue(async () => {
      await this.ws.api.call('PUT', '/api/v1/admin/notifications', { body: { hide_text: hideText } })
      this.settings &&= { ...this.settings, hideText }
    })
  }

  async devices(): Promise<readonly T.PushDevice[]> {
    const { devices } = await this.ws.api.get<{ devices?: { id: string; name?: string; created_ts: string }[] }>(
      devicesPath,
    )
    return (devices ?? []).map(({ id, name = '', created_ts }) => ({ id, name, created: Date.parse(created_ts) }))
  }

  async register({ endpoint, keys }: PushSubscriptionJSON): Promise<string> {
    const device = { kind: 'webpush', name: deviceName(), endpoint, keys }
    return (await this.ws.api.post<{ id: string }>(devicesPath, device)).id
  }

  async removeDevice(id: string): Promise<void> {
    try {
      await this.ws.api.call('DELETE', `${devicesPath}/${encodeURIComponent(id)}`)
    } catch (err) {
      if (toApiError(err).kind !== 'not_found') throw err
    }
  }

  async sendTest(): Promise<readonly T.Delivery[]> {
    const options = { idempotent: false, timeoutMs: testTimeoutMs }
    const result = await this.ws.api.call<{ deliveries?: T.Delivery[] }>('POST', '/api/v1/notifications/test', options)
    return result.deliveries ?? []
  }

  explain(channelId: string, messageId: string): Promise<T.Explanation> {
    return this.ws.api.get('/api/v1/notifications/why', { message_id: messageId, channel_id: channelId })
  }
}
