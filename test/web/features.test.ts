import type { Browser, Locator, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest'
import { Cluster, until } from './cluster'
import { openBrowser, User } from './user'

/**
 * Ann, an admin at the European edge, and Bob, at the American edge, use the chat's features. Their workspace moves back
 * and forth between the regions throughout every test.
 */
const cluster = new Cluster()
const timeout = 30_000
let browser: Browser
let ann: User
let bob: User
let cell: string | undefined
let moving = false
let moves: Promise<unknown>

async function move() {
  cell = cell?.startsWith('eu') ? 'us-1' : 'eu-1'
  await cluster.move(cell)
}

beforeAll(async () => {
  await Promise.all([cluster.start(), openBrowser().then((b) => (browser = b))])
  cell = cluster.info.workspaces[0]?.cell
  ann = await User.createSignedIn(browser, await cluster.link('ann', 'eu'))
  bob = await User.createSignedIn(browser, await cluster.link('bob', 'us'))
})

beforeEach(async () => {
  await Promise.all([ann.open('general'), bob.open('general')])
  moving = true
  moves = (async () => {
    while (moving) await move()
  })().catch((err: unknown) => err)
})

afterEach(async () => {
  moving = false
  expect(await moves).toBeUndefined()
  expect([...ann.errors.splice(0), ...bob.errors.splice(0)]).toEqual([])
})

afterAll(async () => {
  await browser?.close()
  await cluster.stop()
})

const button = (scope: Page | Locator, name: string | RegExp) => scope.getByRole('button', { name, exact: true })
const link = (scope: Page | Locator, name: string | RegExp) => scope.getByRole('link', { name, exact: true })
const row = (scope: Locator, text: string) => scope.getByRole('article').filter({ hasText: text })
const dialog = (u: User) => u.page.getByRole('dialog')
const directs = (u: User) => u.page.getByRole('navigation', { name: 'Direct messages' })
const gone = (locator: Locator) => locator.waitFor({ state: 'detached' })

async function choose(u: User, menu: string | RegExp, item: string) {
  await button(u.page, menu).click()
  await u.page.getByRole('menuitem', { name: item }).click()
}

/** Submits the open dialog and waits until the server has accepted it. */
async function submit(u: User, action = 'Save') {
  await button(dialog(u), action).click()
  await gone(dialog(u))
}

/** Clicks a button in a message's toolbar, and then an item of the menu that it opens. */
async function act(message: Locator, tool: string, item?: string) {
  await message.focus()
  await message.hover()
  await button(message, tool).click()
  if (item) await message.page().getByRole('menuitem', { name: item }).click()
}

async function edit(u: User, message: Locator, text: string) {
  await act(message, 'More actions', 'Edit message')
  const editor = u.page.getByRole('textbox', { name: 'Edit message' })
  await editor.fill(text)
  await editor.press('Enter')
  await gone(editor)
}

async function remove(u: User, message: Locator) {
  await act(message, 'More actions', 'Delete message')
  await submit(u, 'Delete')
}

async function reply(u: User, text: string) {
  await u.pane.getByRole('textbox').fill(text)
  await u.pane.getByRole('textbox').press('Enter')
}

/** Repeats a search until the index has the message. */
async function finds(u: User, query: string, text: string) {
  await until(`"${query}" finds "${text}"`, timeout, async () => {
    await button(u.messages, 'Search').click()
    await u.messages.getByRole('searchbox').fill(query)
    await u.messages.getByRole('searchbox').press('Enter')
    const results = u.messages.getByRole('listitem')
    await results.or(u.messages.getByText('No results')).or(u.messages.getByRole('alert')).first().waitFor()
    const found = await results.filter({ hasText: text }).count()
    await u.page.goBack()
    return found === 1
  })
}

const cached = (u: User) => expect.poll(() => u.storedData())

test('edits, reactions, pins, saved messages and deletions', async () => {
  await ann.post('teh plan')
  await bob.sees('teh plan')
  await edit(ann, row(ann.messages, 'teh plan'), 'the plan https://example.org')
  const [hers, his] = [row(ann.messages, 'the plan'), row(bob.messages, 'the plan')]
  await his.getByText('(edited)').waitFor()

  await Promise.all([act(hers, 'React with :eyes:'), act(his, 'React with :eyes:')])
  await button(his, ':eyes: 2 reactions').waitFor()
  await button(hers, ':eyes: 2 reactions').click()
  await button(his, ':eyes: 1 reaction').waitFor()
  await act(his, 'Save for later')
  await act(his, 'More actions', 'Pin message')
  await button(ann.page, 'Pinned messages').click()
  await ann.pane.getByText('the plan').waitFor()
  await finds(bob, 'has:link has:pin has:reaction', 'the plan')

  await bob.post('password hunter2')
  for (const u of [ann, bob]) await cached(u).toContain('hunter2')
  await remove(ann, row(ann.messages, 'hunter2'))
  await gone(row(bob.messages, 'hunter2'))
  for (const u of [ann, bob]) await cached(u).not.toContain('hunter2')
  await button(bob.page, 'Saved').click()
  await bob.messages.getByRole('listitem').getByText('the plan').waitFor()
})

test('threads, mentions and broadcast replies', async () => {
  await ann.post('who can review?')
  await act(row(bob.messages, 'who can review?'), 'Reply in thread')
  await ann.open('random')
  await reply(bob, '@ann I can')
  await button(ann.page, 'Threads, 1 unread').click()
  await ann.messages.getByText('who can review?').waitFor()

  // Reading the channel does not clear a mention in a thread.
  await bob.post('unrelated')
  await link(ann.page, /^general, 1 mention, \d+ unread/).click()
  await link(ann.page, 'general, 1 mention').waitFor()
  await button(ann.page, 'Mentions, 1 unread').click()
  await ann.page.getByRole('link', { name: '#general · Thread' }).click()
  await button(ann.page.getByRole('navigation', { name: 'Activity' }), 'Mentions').waitFor()
  await button(ann.page, 'Threads').waitFor()

  await ann.pane.getByRole('checkbox', { name: 'Also send to #general' }).check()
  await reply(ann, 'ships Monday')
  await button(row(bob.messages, 'ships Monday'), /^Replied to a thread: who can review/).waitFor()
  await edit(ann, row(ann.pane, 'ships Monday'), 'ships Friday')
  for (const scope of [bob.messages, bob.pane]) await row(scope, 'ships Friday').waitFor()
  await remove(bob, row(bob.pane, 'I can'))
  await gone(row(ann.pane, 'I can'))
  await button(row(bob.messages, 'who can review?'), /^1 reply/).waitFor()

  await button(bob.page, 'Threads').click()
  await bob.messages.getByRole('link', { name: '#general' }).first().click()
  await button(bob.pane, 'Unfollow thread').click()
  await bob.page.getByText('No threads yet').waitFor()
  await button(bob.pane, 'Follow thread').click()
  await bob.messages.getByText('who can review?').waitFor()
  await bob.open('general')
  await finds(bob, 'is:thread ships', 'ships Friday')
})

test('direct messages', async () => {
  await ann.post('message me')
  await button(bob.messages, 'ann').first().click()
  await button(dialog(bob), 'Message').click()
  await bob.page.getByRole('textbox', { name: 'Message ann' }).waitFor()
  await bob.post('got a minute?')
  await link(directs(ann), /^bob, 1 unread/).click()
  await act(row(ann.messages, 'got a minute?'), 'React with :eyes:')
  await button(bob.messages, ':eyes: 1 reaction').waitFor()

  const conversation = link(directs(ann), /^bob/)
  await conversation.hover()
  await button(ann.page, 'Close conversation with bob').click()
  await gone(conversation)
  await gone(ann.page.getByRole('textbox', { name: 'Message bob' }))
  await bob.post('one more thing')
  await conversation.click()
  await ann.sees('one more thing')
  const posted = await row(ann.messages, 'got a minute?').locator('time').getAttribute('datetime')
  await finds(ann, `is:dm on:${new Date(posted ?? '').toLocaleDateString('sv')} minute`, 'got a minute?')

  for (const names of [['ann'], ['bob', 'carol']]) {
    await button(ann.page, 'New message').click()
    for (const name of names) {
      await dialog(ann).getByRole('combobox').fill(name)
      await ann.page.getByRole('option', { name }).click()
    }
    await submit(ann, 'Open conversation')
    await ann.page.getByRole('textbox', { name: new RegExp(`^Message .*${names.at(-1)}`) }).waitFor()
    await ann.post(`for ${names.join(' and ')}`)
  }
  await link(directs(bob), /^(ann, carol|carol, ann)/).click()
  await bob.sees('for bob and carol')
  await finds(ann, 'is:dm for', 'for ann')
})

test('channel settings and membership', async () => {
  await bob.open('incidents')
  await ann.post('see #incidents')
  await link(ann.messages, '#incidents').click()
  await button(ann.messages, 'Join').click()
  await ann.composer.waitFor()
  await ann.page.getByTitle('Channel details').click()
  await button(ann.pane, 'Settings').click()
  await dialog(ann).getByRole('textbox', { name: 'Name' }).fill('news')
  await dialog(ann).getByLabel('Topic').fill('Read this first')
  await dialog(ann).getByLabel('Default channel').check()
  await dialog(ann).getByLabel('Announcement channel').check()
  await submit(ann)
  await bob.sees('Read this first')
  await button(bob.messages, 'news').click()
  await bob.pane.getByText('New users join this channel').waitFor()
  await gone(bob.composer)
  await ann.post('we have moved')
  await bob.sees('we have moved')

  // A new user joins the default channel, and no other channel unless added to it.
  await cluster.run('user', 'create', 'kim', '--workspace', 'acme', '--channel', 'general')
  const kim = await User.createSignedIn(browser, await cluster.link('kim', 'us'))
  await kim.channel('news').click()
  await kim.sees('we have moved')
  expect(await kim.channel('random').count()).toBe(0)

  // Bob can post while he is on the poster list. Kim cannot.
  await button(ann.pane, 'Settings').click()
  await dialog(ann).getByRole('combobox', { name: 'People who can post' }).fill('bob')
  await dialog(ann).getByRole('option', { name: 'bob' }).click()
  await submit(ann)
  await bob.post('the office opens at nine')
  await kim.sees('the office opens at nine')
  await kim.messages.getByText('Only admins and selected people can post').waitFor()
  expect(await kim.composer.count()).toBe(0)
  await kim.close()
  expect(kim.errors).toEqual([])
  await ann.sees('the office opens at nine')
  await button(ann.pane, 'Settings').click()
  await button(dialog(ann), 'Remove bob').click()
  await submit(ann)
  await gone(bob.composer)

  await choose(ann, 'Add a channel', 'New channel')
  await dialog(ann).getByLabel('Name').fill('merger')
  await dialog(ann).getByLabel('Private').check()
  await submit(ann, 'Create')
  await ann.open('merger')
  await ann.post('@bob this is confidential')
  await button(ann.page, 'Add to channel').click()
  await bob.open('merger')
  await bob.sees('@bob this is confidential')

  await ann.page.getByTitle('Channel details').click()
  await button(ann.pane, 'Archive').click()
  await submit(ann, 'Archive')
  await bob.page.getByText('This channel is archived').waitFor()
  await button(ann.pane, 'Unarchive').click()
  await bob.composer.waitFor()

  await bob.page.reload()
  await cached(bob).toContain('confidential')
  await button(ann.pane, 'Remove bob').click()
  await submit(ann, 'Remove')
  await bob.page.getByText('You don’t have access').waitFor()
  await cached(bob).not.toContain('confidential')
  await bob.page.reload()
  await bob.page.getByText('You don’t have access').waitFor()
})

test('read state, mutes and preferences on two devices', async () => {
  const laptop = await User.createSignedIn(browser, await cluster.link('bob', 'eu'))
  await button(laptop.page, 'Saved').click()
  await cluster.post('ann', 'random', ['first', 'second'])
  await link(laptop.page, /^random, \d+ unread/).waitFor()
  await bob.open('random')
  await link(laptop.page, 'random').waitFor()
  await act(row(bob.messages, 'second'), 'More actions', 'Mark unread')
  await link(laptop.page, 'random, 1 unread message').waitFor()
  await bob.page.getByTitle('Channel details').click()
  await button(bob.pane, 'Mute').click()
  await link(laptop.page, 'random, 1 unread message, muted').waitFor()

  await choose(laptop, 'Menu', 'Mark all as read')
  await submit(laptop, 'Mark all as read')
  await link(bob.page, 'random, muted').waitFor()
  await choose(laptop, 'Menu', 'Preferences')
  await laptop.page.getByLabel('Dark').check()
  await bob.page.locator('html[data-theme=dark]').waitFor()

  // The banner follows the browser's events, although the socket stays open.
  await bob.page.evaluate(() => dispatchEvent(new Event('offline')))
  await bob.page.getByText('You are offline').waitFor()
  await bob.page.evaluate(() => dispatchEvent(new Event('online')))
  await gone(bob.page.getByText('You are offline'))
  await laptop.close()
  expect(laptop.errors).toEqual([])
})

test('presence, status, do not disturb and profiles', async () => {
  await bob.post('ask me anything')
  await ann.sees('ask me anything')
  await button(ann.messages, 'bob').last().click()
  const card = dialog(ann)
  const account = (item: string) => choose(bob, /^Your account/, item)
  await card.getByText('· Online').waitFor()
  await account('Set yourself as away')
  await card.getByText('· Away').waitFor()

  await account('Edit profile')
  await dialog(bob).getByLabel('Display name').fill('Robert')
  await dialog(bob).getByLabel('Title').fill('Engineer')
  await dialog(bob).getByLabel('Time zone').selectOption('Asia/Tokyo')
  await submit(bob)
  await account('Set a status')
  await button(dialog(bob), 'In a meeting').click()
  await submit(bob)
  for (const text of ['Robert', 'Engineer', 'local time', 'In a meeting']) await card.getByText(text).first().waitFor()

  await account('Do not disturb')
  await dialog(bob).getByLabel('Pause notifications').selectOption({ label: '1 hour' })
  await submit(bob)
  await card.getByText('· Do not disturb').waitFor()
  await account('Resume notifications')
  await card.getByText('· Away').waitFor()

  // Equal start and end times cover the whole day.
  await account('Do not disturb')
  await dialog(bob).getByLabel('Pause on a schedule').check()
  for (const name of ['From', 'Until']) await dialog(bob).getByLabel(name, { exact: true }).fill('00:00')
  await submit(bob)
  await card.getByText('· Do not disturb').waitFor()
  await ann.page.keyboard.press('Escape')
})
