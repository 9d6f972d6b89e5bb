import { describe, expect, it } from 'vitest'
import { EditSession } from '../messages/edit.svelte'
import { applyChange } from '../model/amend'
import { toPlainText } from '../model/body'
import { linkTarget } from '../model/message-links'
import { message, server, settled, useWorkspace, visit } from '../model/testing/fixture'
import type { Amendment } from '../model/wire'
import { linksOf, splitCards } from './links'
import { accessWarning, recipients } from './recipients'

useWorkspace()

describe('a link to a message', () => {
  it('is recognized at any edge, and at another address only for a known channel', async () => {
    const { ws } = await visit()
    const target = (origin: string, path: string) => linkTarget(`${origin}/w/${ws.slug}/${path}`, ws)
    expect(target('http://edge-1', 'C9/M1')).toEqual({ channelId: 'C9', id: 'M1', threadRoot: '' })
    expect(target('https://old.test', 'C1?thread=M1&reply=M2')).toEqual({ channelId: 'C1', id: 'M2', threadRoot: 'M1' })
    expect(target('https://other.test', 'C9/M1')).toBeUndefined()
    expect(linkTarget('http://edge-1/w/another/C1/M1', ws)).toBeUndefined()
  })

  it('is found once, also in a quote, but not in code', async () => {
    const { ws, room } = await visit()
    const link = (id: string) => `http://edge-1/w/${ws.slug}/C2/${id}`
    const text = `*${link('M1')}* ${link('M1')} \`${link('M2')}\`\n> ${link('M3')}`
    await settled(server.post('C1', 'U2', text))
    const { messages, web } = linksOf(message(room, text), ws)
    expect([messages.map(({ id }) => id), web]).toEqual([['M1', 'M3'], false])
  })

  it.each([
    ['URL\nAgreed', 'Agreed', 'M9'],
    ['URL\n- one', '• one', 'M9'],
    ['URL', '', 'M9'],
    ['Look\nURL', 'Look', undefined],
    ['Reminder: URL', 'Reminder:', undefined],
    ['URL is wrong', 'URL is wrong', undefined],
    ['[this](URL)\nis wrong', 'this is wrong', undefined],
  ])('in %j leaves the text %j beside its card, and survives an edit', async (typed, shown, above) => {
    const { ws, room } = await visit()
    const url = `http://edge-1/w/${ws.slug}/C2/M9`
    const text = typed.replace('URL', url)
    await settled(server.post('C1', 'U2', text))
    const { body, quoted } = splitCards(message(room, text), ws)
    expect([toPlainText(body, () => '').replace(url, 'URL'), quoted]).toEqual([shown, above])
    expect(new EditSession(ws, message(room, text), false).messageText).toBe(text)
  })

  it('follows the edits and the deletion of the original', async () => {
    const original = server.post('C2', 'U2', 'one')
    const { ws } = await visit()
    const entry = await settled(ws.findMessage('C2', original.message_id))
    await settled(server.amend.edit(original, 'two'))
    expect(entry?.message.text).toBe('two')
    await settled(server.amend.delete(original))
    expect(entry?.message).toMatchObject({ deleted: true, text: '' })
  })

  it('gives nothing to a reader without access', async () => {
    server.channel('C3', 'board', ['U2'], true)
    const original = server.post('C3', 'U2', 'secret')
    const { ws } = await visit()
    expect(await settled(ws.findMessage('C3', original.message_id))).toBeUndefined()
    expect(await settled(ws.findMessage('C1', 'missing'))).toBeUndefined()
  })
})

it('warns when a message leaves a private channel', async () => {
  const { ws } = await visit()
  const [general, plans] = ['gen', 'plans'].map((name) => recipients(ws, name, [])[0])
  if (!general?.channel || !plans?.channel) throw new Error('a channel is missing')
  expect(accessWarning(plans.channel, general)).toContain('Only members of #plans')
  expect(accessWarning(plans.channel, plans)).toBe('')
  expect(accessWarning(general.channel, plans)).toBe('')
})

it('applies the removal of a preview without marking the message as edited', () => {
  const m = server.post('C1', 'U2', 'https://a.test')
  const { channel_id, message_id, ts } = m
  const removal: Amendment = { type: 'preview_removed', channel_id, message_id, ts, rev: 99, by: 'U2' }
  const after = applyChange(m, { ...removal, removed_previews: ['a'] }, 'U1')
  expect([after.removed_previews, after.edited_ts]).toEqual([['a'], undefined])
})
