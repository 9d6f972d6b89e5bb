import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect } from 'vitest'
import type { Cluster } from '../cluster'
import type { User } from '../user'
import { act, gone, openNewChannel, row, shot, type Feature } from './feature'

/** The only host from which the clusters of these tests fetch images; see vitest.config.mts. */
const host = process.env.PARLEY_LINK_PREVIEW_HOSTS
const picture = readFileSync(new URL('../../../web/src/chat/public/icon-512.png', import.meta.url))
let token = ''
let channel = ''
/** A reply that stays open across the failover and the move. */
let ts = ''

/** Calls a method of the Slack API as the bot, and retries while the workspace is busy. */
async function call(cluster: Cluster, method: string, args: object): Promise<Record<string, string>> {
  const response = await fetch(`${cluster.edge('eu')}/slack/api/${method}`, {
    method: 'POST',
    headers: { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json' },
    body: JSON.stringify(args),
  })
  const result = (await response.json()) as Record<string, string>
  if (response.status === 429 || response.status === 503) {
    await new Promise((resolve) => setTimeout(resolve, 1_000))
    return call(cluster, method, args)
  }
  expect([result.error, result.warning], method).toEqual([undefined, undefined])
  return result
}

const openThread = (u: User) => act(row(u.messages, 'Why is it slow?'), 'Reply in thread')
const graphs = (u: User) => row(u.messages, 'Latency is high')

export default {
  use: {
    async 'a reply grows while a bot streams it'(team) {
      const { cluster, ann } = team
      channel = await openNewChannel(team, 'assistant')
      const bot = { name: 'ada', channel_ids: [channel], scopes: ['channels:history', 'chat:write', 'files:write'] }
      token = (await cluster.admin<{ token: string }>('bots', bot)).token
      const thread_ts = (await call(cluster, 'chat.postMessage', { channel, text: 'Why is it slow?' })).ts
      await openThread(ann)
      await call(cluster, 'assistant.threads.setStatus', { channel_id: channel, thread_ts, status: 'is thinking…' })
      await ann.pane.getByText('ada is thinking…').waitFor()

      const task = { type: 'task_update', id: '1', title: 'Read the logs', status: 'complete', details: '3 hosts' }
      const chunks = [
        { type: 'plan_update', title: 'Find the cause' },
        task,
        { ...task, id: '2', status: 'in_progress' },
      ]
      ts = (await call(cluster, 'chat.startStream', { channel, thread_ts, chunks })).ts ?? ''
      await gone(ann.pane.getByText('ada is thinking…'))
      for (const markdown_text of ['The **disk', '** is'])
        await call(cluster, 'chat.appendStream', { channel, ts, markdown_text })
      const reply = row(ann.pane, 'The disk is')
      await reply.getByText('Still writing…').waitFor()
      expect(await reply.innerText()).not.toContain('edited')
      await shot(ann, 'streams')
    },

    async 'images in blocks come from the server'({ cluster, bob }) {
      const site = createServer((_, response) => response.setHeader('Content-Type', 'image/png').end(picture))
      await once(site.listen(0, host), 'listening')
      const image_url = `http://${host}:${(site.address() as AddressInfo).port}/graph.png`
      const requested: string[] = []
      bob.page.on('request', (request) => requested.push(request.url()))
      try {
        const upload = await call(cluster, 'files.getUploadURLExternal', {
          filename: 'cpu.png',
          length: picture.length,
        })
        await fetch(upload.upload_url ?? '', { method: 'POST', body: picture })
        const blocks = [
          { type: 'alert', level: 'warning', text: { type: 'mrkdwn', text: 'Latency is high' } },
          {
            type: 'card',
            title: 'db-1',
            subtitle: 'Primary',
            hero_image: { type: 'image', image_url, alt_text: 'Graph' },
          },
          { type: 'image', slack_file: { id: upload.file_id }, alt_text: 'CPU' },
        ]
        await call(cluster, 'chat.postMessage', { channel, blocks })
        await graphs(bob).getByRole('img', { name: 'Graph' }).waitFor()
      } finally {
        site.close()
      }
      expect(
        await graphs(bob)
          .getByRole('button', { name: /cpu\.png/ })
          .count(),
      ).toBe(1)
      expect(requested).not.toContain(image_url)
      await shot(bob, 'bot-images')
    },
  },

  async verify({ cluster, bob }) {
    await bob.open('assistant')
    await graphs(bob).getByText('db-1').waitFor() // previews.ts checks the cached images, and then turns them off
    await openThread(bob)
    await call(cluster, 'chat.stopStream', { channel, ts, markdown_text: ' full.' })
    const reply = row(bob.pane, 'The disk is full.')
    await reply.waitFor()
    expect(await reply.innerText()).not.toMatch(/edited|Still writing/)
  },
} satisfies Feature
