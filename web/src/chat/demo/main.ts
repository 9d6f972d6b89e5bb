import { start } from '../../ui/start'
import App from '../App.svelte'
import { browserTimeZone } from '../model/time-zone.svelte'
import type { App as Model, Channel, Status, Timeline, Workspace } from '../model/types'
import { ChannelNoticesModel } from '../model/channel-notices.svelte'
import { EmojiModel } from '../model/emoji.svelte'
import { openFakeApp } from '../model/fake.svelte'
import { translatedError } from '../model/problem'

/**
 * Runs the chat client on fake data, for previews and screen tests. It is not part of the production build. Query
 * parameters such as `?state=offline&channels=40` select the scenario.
 */
const query = new URLSearchParams(location.search)
const number = (name: string, usual: number) => Number(query.get(name) ?? usual)

const app = openFakeApp({
  users: number('people', 30),
  channels: number('channels', 12),
  messages: number('messages', 400),
})

// Screen tests change the model to simulate other users and server errors.
const demoError = (message: string, code: string) => Object.assign(translatedError('invalid', message), { code })
Object.assign(window, { demo: app, demoError })

for (const { me } of app.workspaces) Object.assign(me, { timeZone: browserTimeZone() })

// The fake's table lacks the emoji of the quick reactions and suggested statuses.
const { symbol } = app.emoji
const fullTable = new EmojiModel()
app.emoji.symbol = (name) => name && (symbol(name) || fullTable.symbol(name))

type Changeable<T> = { -readonly [K in keyof T]: T[K] }
const workspace = app.workspaces[0] as Changeable<Workspace> | undefined

const long = 'customer-success-and-onboarding-of-enterprise-accounts-in-northern-europe-and-beyond'

const changeGeneral = (change: Partial<Channel>) => Object.assign(workspace?.channel('C0000') ?? {}, change)

const states: Record<string, () => unknown> = {
  nobody: () => ((app as Changeable<Model>).workspaces = []),
  offline: () => workspace && (workspace.status = 'offline' satisfies Status),
  reconnecting: () => workspace && (workspace.status = 'reconnecting' satisfies Status),
  locked: () => {
    const unreviewed = { cause: 'forced_failover', from: Date.now() - 420_000, until: Date.now() - 60_000 }
    Object.assign(workspace ?? {}, { recovery: { unreviewed, load: async () => {}, unlock: async () => {} } })
  },
  long: () => workspace?.createChannel({ name: long, topic: `${long.replaceAll('-', ' ')}. `.repeat(3) }),
  notices: () => {
    if (!workspace) return
    const notices = new ChannelNoticesModel({ api: { ...workspace.api, post: async <R>() => undefined as R } })
    notices.items = [
      { id: 'N3', kind: 'added', channel_id: 'C0002', channel_name: 'deploys', by: 'U0001' },
      { id: 'N2', kind: 'added', channel_id: 'C0003', channel_name: 'design', by: 'U0002' },
      { id: 'N1', kind: 'removed', channel_id: 'C9999', channel_name: 'merger', by: 'U0001' },
    ]
    workspace.channelNotices = notices
  },
  loading: () =>
    Object.defineProperties(workspace, {
      channels: { value: [] },
      directs: { value: [] },
      channelsLoaded: { value: false },
    }),
  emoji: () => Object.assign(app, { emoji: fullTable }),
  archived: () => changeGeneral({ archived: true }),
  deactivated: () => Object.assign(workspace?.user('U0001') ?? {}, { inactive: true }),
  removed: () => changeGeneral({ isMember: false, noAccess: true }),
  announcement: () => {
    Object.assign(workspace?.me ?? {}, { admin: false })
    changeGeneral({ announcement: true })
    // A mention in a thread remains after the channel has been read.
    Object.defineProperty(workspace?.channel('C0000'), 'mentions', { get: () => 1, set: () => {} })
  },
  guest: () => Object.assign(workspace?.me ?? {}, { admin: false, owner: false, guest: true }),
  error: () => {
    const room = workspace?.open(workspace.channels[0]?.id ?? '') as Changeable<Timeline> | undefined
    if (room)
      Object.defineProperties(room, { items: { value: [] }, problem: { value: 'request timed out after 10 s' } })
  },
}

await states[query.get('state') ?? '']?.()
await start(App, { app })
