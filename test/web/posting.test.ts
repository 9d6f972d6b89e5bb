import type { Browser } from 'playwright-core'
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest'
import { Cluster } from './cluster'
import { act, button, dialog, gone, row, shot } from './daily/feature'
import { draftOf, openBrowser, User } from './user'

/** Every way to post has the composer's checks, and tells the sender whom a message does not reach. */
const cluster = new Cluster()
let browser: Browser
let ann: User
let crowd = ''

const createChannel = async (user: string, name: string, isPrivate = false) =>
  (await cluster.request<{ id: string }>(user, 'channels', { name, private: isPrivate })).id
const posted = async (channelId: string) =>
  (await cluster.request<{ messages: { text: string }[] }>('ann', `channels/${channelId}/messages`)).messages.map(
    (m) => m.text,
  )
const confirmation = () => ann.page.getByRole('dialog', { name: 'Notify everyone?' })
const shows = (text: string | RegExp) => ann.page.getByText(text).first().waitFor()

/** Opens a new channel with one message. */
async function openNew(name: string): Promise<string> {
  const id = await createChannel('ann', name)
  await cluster.request('ann', `channels/${id}/messages`, { text: 'Ship on Monday' })
  await ann.open(name)
  await ann.sees('Ship on Monday')
  return id
}

beforeAll(async () => {
  await Promise.all([cluster.start(), openBrowser().then((b) => (browser = b))])
  const { users } = await cluster.admin<{ users: { id: string }[] }>('users', {
    users: ['olga', 'omar', 'pia', 'quinn', 'rui'].map((name) => ({ name })),
  })
  const ids = users.map((user) => user.id)
  await cluster.admin('user_groups', { handle: 'oncall', add_user_ids: ids.slice(0, 2) })
  crowd = await createChannel('ann', 'crowd')
  await cluster.request('ann', `channels/${crowd}/members`, { user_ids: ids })
  ann = await User.createSignedIn(browser, await cluster.link('ann'))
  ann.context.setDefaultTimeout(Number(process.env.TIMEOUT_MS ?? 30_000))
})

afterEach(async () => {
  expect(ann.errors.splice(0)).toEqual([])
  await ann.page.reload()
})

afterAll(async () => {
  await browser?.close()
  await cluster.stop()
})

test('names the absent members of a group, and adds them', async () => {
  await openNew('incident')
  const warning = /(olga and omar|omar and olga) are not in this conversation/
  for (const text of ['@oncall checkout is down', '/me pages @oncall']) {
    await ann.post(text)
    await shows(warning)
    await button(ann.messages.locator('.composer'), 'Dismiss').click()
  }
  await ann.composer.fill('@oncall review this')
  await button(ann.messages, 'Schedule message').click()
  await ann.page.getByRole('menuitem').first().click()
  await shows('are not in #incident')
  await shot(ann, 'absent-members')
  await button(ann.page, 'Add to channel').click()
  await button(ann.messages, '3 members').waitFor()
})

test('checks /msg and an edit', async () => {
  const id = await openNew('source')
  await ann.post('／msg #crowd @channel and @bob hi')
  await confirmation().waitFor()
  expect(await posted(crowd)).toEqual([])
  await button(confirmation(), 'Send').click()
  await shows('is not in #crowd')
  expect(await posted(id)).toEqual(['Ship on Monday'])

  await cluster.request('ann', `channels/${crowd}/messages`, { text: 'Lunch' })
  await ann.open('crowd')
  await act(row(ann.messages, 'Lunch'), 'More actions', 'Edit message')
  await ann.page.getByRole('textbox', { name: 'Edit message' }).fill('@here Lunch')
  await ann.page.keyboard.press('Enter')
  await button(confirmation(), 'Send').click()
  await expect.poll(() => posted(crowd)).toContain('@here Lunch')
})

test('completes and checks the comment of a forward', async () => {
  await openNew('forwards')
  await act(row(ann.messages, 'Ship on Monday'), 'More actions', 'Forward')
  await dialog(ann).getByLabel('Find a channel or person').fill('crowd')
  await ann.page.keyboard.press('Enter')
  const comment = ann.page.getByLabel('Comment')
  await comment.fill('/msg @bob secret')
  await comment.press('Enter')
  await shows('A command can’t run here')
  await comment.fill('@channel ask @onc')
  await ann.page.getByRole('option', { name: '@oncall' }).waitFor()
  await shot(ann, 'forward-completion')
  await comment.press('Tab')
  await comment.press('Enter')
  await button(confirmation(), 'Cancel').click()
  expect(await draftOf(comment)).toBe('@channel ask @oncall ')
  await button(dialog(ann), 'Emoji').click()
  await ann.page
    .getByRole('button', { name: /grinning/ })
    .first()
    .click()
  await button(dialog(ann), 'Forward').click()
  await button(confirmation(), 'Send').click()
  await gone(comment)
  await expect.poll(async () => (await posted(crowd))[0]).toMatch(/^@channel ask @oncall 😀\nhttp/)
})

test('checks the edit of a scheduled message', async () => {
  await ann.open('crowd')
  await ann.composer.fill('Good morning')
  await button(ann.messages, 'Schedule message').click()
  await ann.page.getByRole('menuitem').first().click()
  await expect.poll(() => draftOf(ann.composer)).toBe('')
  await ann.page.goto(new URL('/w/acme?view=scheduled', ann.page.url()).href)
  await button(ann.messages.getByRole('listitem').filter({ hasText: 'Good morning' }), /^Edit/).click()
  await dialog(ann).getByLabel('Text').fill('@channel and @bob, good morning')
  await shot(ann, 'edit-scheduled')
  await button(dialog(ann), 'Save').click()
  await button(confirmation(), 'Send').click()
  await shows('is not in #crowd')
})

test('shows a quotation first, a placeholder for a private message, and a table', async () => {
  const id = await openNew('cards')
  const board = await createChannel('bob', 'board', true)
  const secret = await cluster.request<{ message_id: string }>('bob', `channels/${board}/messages`, { text: 'secret' })
  await cluster.request('bob', `channels/${id}/join`, {})
  const text = `For your information\n${cluster.edge('eu')}/w/acme/${board}/${secret.message_id}`
  await cluster.request('bob', `channels/${id}/messages`, { text })
  await shows('This message is private')
  expect(await row(ann.messages, 'For your information').locator('a:not(.time)').count()).toBe(0)

  await ann.post('| Service | Errors |\n|---|--:|\n| *checkout* | 12 |')
  await ann.messages.getByRole('cell', { name: 'checkout' }).waitFor()

  const quote = async () => {
    await act(row(ann.messages, 'Ship on Monday').first(), 'More actions', 'Quote')
    await ann.messages.locator('.composer').getByText('Ship on Monday').waitFor()
    expect(await draftOf(ann.composer)).toBe('')
  }
  await quote()
  await ann.post('/msg @bob secret')
  await shows('A command can’t run here')
  await ann.post('Agreed')
  await expect.poll(() => row(ann.messages, 'Agreed').innerText()).toMatch(/Ship on Monday.*Agreed/s)
  expect(await ann.messages.innerText()).not.toContain('http')
  await quote()
  await shot(ann, 'cards')
})

test('reacts, searches and archives from the composer', async () => {
  const id = await openNew('actions')
  await ann.post('+:tada:')
  await row(ann.messages, 'Ship on Monday').getByRole('button', { pressed: true }).getByText('🎉').waitFor()
  await ann.post('+:no-such-emoji:')
  await shows('There is no emoji')
  await ann.post('/search Monday')
  await ann.messages.getByRole('listitem').getByText('Ship on').first().waitFor()
  await ann.page.goBack()
  await ann.post('/archive')
  await button(dialog(ann), 'Archive').click()
  await shows('This channel is archived')
  expect(await posted(id)).toEqual(['Ship on Monday'])
})

test('explains the errors of commands in German', async () => {
  await ann.open('crowd')
  await ann.page.evaluate(() => localStorage.setItem('parley.language', 'de'))
  await ann.page.reload()
  for (const [typed, error] of [
    ['/invite @niemand', 'Keine Person heißt „niemand“'],
    ['/join #nix', 'Es gibt keinen Kanal #nix'],
  ] as const) {
    await ann.messages.getByRole('textbox').fill(typed)
    await ann.page.keyboard.press('Enter')
    await shows(error)
  }
})
