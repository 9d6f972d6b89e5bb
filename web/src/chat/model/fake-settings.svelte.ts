/** The files, notification settings and retention of the fake model. */
import type { Attachments, StoredFile, Upload } from './file-types'
import { fakeFeed } from './fake-entities.svelte'
import type * as T from './policy-types'
import { translatedError, type ApiError } from './problem'
import type { FileEntry, Files } from './types'

export const sampleFiles = {
  photo: {
    id: 'F1',
    name: 'lake.jpg',
    type: 'image/jpeg',
    size: 2_400_000,
    width: 1600,
    height: 1000,
    thumbnail: true,
  },
  tall: { id: 'F2', name: 'tower.jpg', type: 'image/jpeg', size: 910_000, width: 900, height: 1400, thumbnail: true },
  report: { id: 'F3', name: 'Quarterly report.pdf', type: 'application/pdf', size: 1_250_000 },
  long: { id: 'F4', name: `<b>${'very-long-'.repeat(12)}שלום.zip`, type: 'application/zip', size: 730_000_000 },
} satisfies Record<string, StoredFile>

export class FakeFiles implements Files {
  constructor(readonly entries: (channelId: string) => FileEntry[]) {}
  /** Returns a generated landscape. */
  url(fileId: string) {
    const { width, height } = fileId === sampleFiles.tall.id ? sampleFiles.tall : sampleFiles.photo
    const svg = `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 16 10"
      preserveAspectRatio="xMidYMid slice"><path d="M0 0h16v10H0z" fill="#9cd"/><circle cx="10" cy="2.5" r="1.2"
      fill="#fe9"/><path d="M0 8l5-5 4 4 3-2 4 3z" fill="#476"/><path d="M0 8h16v2H0z" fill="#369"/></svg>`
    return `data:image/svg+xml,${encodeURIComponent(svg)}`
  }
  async recoveredUrl() {
    return ''
  }
  async imageUrl(fileId: string) {
    return this.url(fileId)
  }
  async download() {
    return new Blob()
  }
  list(channelId: string) {
    return fakeFeed(() => this.entries(channelId))
  }
  async usage() {
    return { used: 3_200_000_000, quota: 10_000_000_000 }
  }
}

function refusalOf(name: string): ApiError {
  if (name.includes('busy')) return translatedError('unavailable', 'the server is busy with other transfers')
  return translatedError('too_large', 'the file exceeds the limit of 1 GB')
}

/** A file whose name starts with "fail" is rejected, and one whose name starts with "slow" never finishes. */
export class FakeAttachments implements Attachments {
  items = $state.raw<readonly Upload[]>([])
  add(files: readonly File[]) {
    for (const { name, type } of files) {
      const state = name.startsWith('fail') ? 'failed' : name.startsWith('slow') ? 'uploading' : 'done'
      const sample = type.startsWith('image/') ? sampleFiles.photo : sampleFiles.report
      const upload: Upload = {
        name,
        size: sample.size,
        state,
        sent: sample.size * 0.4,
        problem: state === 'failed' ? refusalOf(name) : undefined,
        file: state === 'done' ? { ...sample, id: crypto.randomUUID(), name } : undefined,
        retry: () => {},
        remove: () => (this.items = this.items.filter((u) => u !== upload)),
      }
      this.items = [...this.items, upload]
    }
    return 0
  }
}

const deliveries: T.Delivery[] = [
  { kind: 'webpush', name: 'Safari, iOS', status: 'sent' },
  { kind: 'email', name: 'ann@example.com', status: 'failed', error: 'the mail server did not respond' },
]

export class FakeNotifications implements T.Notifications {
  settings = $state.raw<T.NotificationSettings>({
    level: 'mentions',
    keywords: ['outage', 'billing'],
    threads: true,
    email: true,
    channels: {},
    emailAddress: 'ann@example.com',
    emailAvailable: true,
    vapidKey: 'AQID',
    hideText: false,
  })
  #channels = new Map<string, T.ChannelNotifications>()
  #devices: T.PushDevice[] = [{ id: 'phone', name: 'Safari, iOS', created: Date.now() - 1e9 }]
  async load() {
    return this.settings
  }
  async update(change: Partial<T.NotificationChoices>) {
    this.settings = { ...this.settings, ...change }
  }
  async channel(channelId: string): Promise<T.ChannelNotifications> {
    return this.#channels.get(channelId) ?? { level: 'default', incident: false }
  }
  async updateChannel(channelId: string, change: Partial<T.ChannelNotifications>) {
    this.#channels.set(channelId, { ...(await this.channel(channelId)), ...change })
    return this.channel(channelId)
  }
  async setHideText(hideText: boolean) {
    this.settings = { ...this.settings, hideText }
  }
  async devices() {
    return this.#devices
  }
  async register({ endpoint: id = '' }: PushSubscriptionJSON) {
    await this.removeDevice(id)
    this.#devices.push({ id, name: 'Firefox, Linux', created: Date.now() })
    return id
  }
  async removeDevice(id: string) {
    this.#devices = this.#devices.filter((device) => device.id !== id)
  }
  async sendTest() {
    return deliveries
  }
  async explain() {
    return { notified: true, trigger: 'mention', reason: 'sent', detail: 'The notification was sent.', deliveries }
  }
}

export class FakeRetention implements T.Retention {
  #days = $state<Record<string, number | null>>({ '': 0, C0002: 90 })
  get(channelId: string) {
    const own = this.#days[channelId] ?? undefined
    return { days: own ?? this.#days[''] ?? 0, inherited: own === undefined }
  }
  async load(channelId: string) {
    return this.get(channelId)
  }
  async dryRun(_channelId: string, days: number | null) {
    return { days: days ?? 0, channels: 7, messages: days ? 12_480 : 0, files: 31, fileBytes: 84e6, atLeast: false }
  }
  async set(channelId: string, days: number | null) {
    this.#days[channelId] = days
  }
}
