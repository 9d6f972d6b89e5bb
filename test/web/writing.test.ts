import { expect, test } from 'vitest'
import { FaultProxy } from './cluster'
import { addWorkspace, Channel, cluster, drawn, enter, inspect, lines, phone, row, topOf, useCluster } from './everyday'
import { draftOf, type User } from './user'

useCluster()

const button = (user: User, name: string | RegExp) => user.page.getByRole('button', { name }).first()
const options = (user: User) => user.page.getByRole('listbox').getByRole('option')
const firstOption = (user: User, text: string | RegExp) =>
  expect.poll(() => options(user).first().innerText()).toMatch(text)
const formats = (user: User) => user.messages.locator('.composer [contenteditable]').waitFor()
const latest = async ({ id }: Channel) =>
  (await cluster.request<{ messages: { text: string }[] }>('bob', `channels/${id}/messages?limit=1`)).messages[0]?.text

async function request(method: string, name: string, path: string, body?: unknown) {
  const headers = { Authorization: `Bearer ${cluster.user(name).token}`, 'Content-Type': 'application/json' }
  expect(
    (await fetch(`${cluster.edge('eu')}/api/v1/${path}`, { method, headers, body: JSON.stringify(body) })).ok,
  ).toBe(true)
}

test('typing reaches the composer after a click, a thread and an edit, and Page Up scrolls', async () => {
  const channel = await Channel.create('keys')
  await channel.post(lines('line', 60), { by: 'ann' })
  const ann = await enter('ann', channel.id)
  const [last, { keyboard }] = [row(ann.messages, 'line 60'), ann.page]
  const act = (name: string | RegExp) => last.hover().then(() => last.getByRole('button', { name }).first().click())
  await formats(ann)
  for (const before of [
    () => act(/React with.*\+1/),
    () => last.getByText('line 60').click(),
    () => act('Reply in thread').then(() => button(ann, /^Close$/).click()),
    async () => {
      await act('More actions')
      await ann.page.getByRole('menuitem', { name: 'Edit' }).click()
      await button(ann, 'Cancel').click()
    },
  ]) {
    await before()
    await drawn(ann)
    await keyboard.type('just yes please')
    expect(await draftOf(ann.composer)).toBe('just yes please')
    await ann.composer.clear()
  }
  expect(await last.getByRole('button', { pressed: true }).count()).toBe(1)
  const top = await topOf(ann.messages)
  await keyboard.press('PageUp')
  await expect.poll(() => topOf(ann.messages)).not.toBe(top)
})

test('the composer shows formatting and mentions, sends the typed text, and can be plain', async () => {
  const channel = await Channel.create('format')
  const ann = await enter('ann', channel.id)
  const { keyboard } = ann.page
  await formats(ann)
  await ann.composer.pressSequentially('*ship* _it_ `now` in #format, @car')
  await firstOption(ann, /carol/i)
  await keyboard.press('Enter')
  await keyboard.press('Shift+Enter')
  const devtools = await ann.context.newCDPSession(ann.page)
  for (const text of ['に', 'にほ', 'にほん'])
    await devtools.send('Input.imeSetComposition', { text, selectionStart: text.length, selectionEnd: text.length })
  await devtools.send('Input.insertText', { text: '日本' })
  await drawn(ann)
  const shown = await draftOf(ann.composer)
  expect(shown).toMatch(/^\*ship\* _it_ `now` in #format, @carol.* \n日本$/i)
  const styled = await ann.composer.locator(':is(.bold, .italic, .code, .mention):not(.marker)').allInnerTexts()
  expect(styled).toEqual(['ship', 'it', 'now', '#format', expect.stringMatching(/^@carol/i)])
  await inspect(ann, 'composer')
  await keyboard.press('Control+z')
  expect(await draftOf(ann.composer)).not.toContain('日本')
  await keyboard.press('Control+Shift+z')
  await ann.open('general')
  await ann.open('format')
  expect(await draftOf(ann.composer)).toBe(shown)
  await ann.composer.press('Enter')
  await expect.poll(() => latest(channel)).toBe(`*ship* _it_ \`now\` in <#${channel.id}|format>, @carol \n日本`)

  await keyboard.press('Control+,')
  await ann.page.getByRole('switch', { name: /Plain text/ }).click()
  await ann.messages.locator('textarea').waitFor()
  await ann.page.getByRole('switch', { name: /Plain text/ }).click()
  await formats(ann)
})

test('suggestions put participants first, mark non-members, and accept full-width signs', async () => {
  await request('PATCH', 'carol', 'users/me', { display_name: 'Carol Díaz' })
  await cluster.admin('users', { users: lines('da', 250).map((name) => ({ name: name.replace(' ', '-') })) })
  const channel = await Channel.create('suggest', ['ann', 'carol', 'dave'])
  await channel.post(['hello'], { by: 'dave' })
  const ann = await enter('ann', channel.id)
  await row(ann.messages, 'hello').waitFor()
  await formats(ann)
  for (const text of ['@', '@da', 'お願いします、＠da']) {
    await ann.composer.fill(text)
    await firstOption(ann, /dave/)
  }
  await expect.poll(() => options(ann).nth(1).innerText()).toContain('Not in this channel')
  await inspect(ann, 'suggestions')
  await ann.composer.fill('＃sugg')
  await firstOption(ann, '#suggest')
  await ann.post('＠carol hi, 3＠100 in ＃suggest now')
  await expect.poll(() => latest(channel)).toBe(`@carol hi, 3＠100 in <#${channel.id}|suggest> now`)
})

test('channels, messages and members can be found', async () => {
  const channel = await Channel.create('design-review', [])
  await channel.post([`${'This sentence comes first. '.repeat(5)}Then the borrow checker complained.`])
  const { users } = await cluster.admin<{ users: { id: string }[] }>('users', {
    users: lines('member', 150).map((name) => ({ name: name.replace(' ', '-') })),
  })
  await cluster.request('bob', `channels/${channel.id}/members`, { user_ids: users.map(({ id }) => id) })
  await expect.poll(() => cluster.run('search', '--workspace', 'acme', '--user', 'ann', 'borrow')).toContain('checker')
  const ann = await enter('ann', '')
  const { keyboard } = ann.page
  await ann.composer.waitFor()
  await keyboard.press('Control+k')
  for (const text of ['desrev', 'designreview', 'design review']) {
    await ann.page.getByRole('combobox').fill(text)
    await firstOption(ann, 'design-review')
  }
  await ann.page.getByRole('combobox').fill('borrow checker')
  await expect.poll(() => options(ann).nth(1).innerText()).toMatch(/….{0,12}borrow checker/)
  await inspect(ann, 'switcher')
  await keyboard.press('Enter')
  await ann.sees('1 result')
  await keyboard.press('Control+Shift+l')
  await ann.page.getByRole('dialog').getByRole('searchbox').fill('design review')
  await expect.poll(() => ann.page.getByRole('dialog').getByRole('listitem').count()).toBe(1)
  await button(ann, /^Join/).click()

  await button(ann, /152 members/).click()
  await ann.pane.getByLabel('Find members').fill('member-99')
  await expect
    .poll(() => ann.pane.getByRole('listitem').allInnerTexts())
    .toEqual([expect.stringContaining('member-99')])
  await ann.pane.getByLabel('Add people').fill('member-98')
  await ann.pane.getByText('No matches').waitFor()
  await inspect(ann, 'members')
})

test('a thread shows who is typing, and its messages have names that the arrow keys reach', async () => {
  const channel = await Channel.create('typing')
  const [root] = await channel.post([`see <#${channel.id}|typing> :wave:`])
  await channel.post(['On it :eyes:'], { root })
  const path = `${channel.id}?thread=${root}`
  const [ann, bob] = [
    await enter('ann', path, { permissions: ['clipboard-read', 'clipboard-write'] }),
    await enter('bob', path),
  ]
  await row(ann.pane, 'On it 👀').waitFor()
  await bob.pane.getByRole('textbox').pressSequentially('one moment', { delay: 100 })
  await ann.pane.getByText(/is typing/).waitFor()
  expect(await ann.messages.getByText(/is typing/).count()).toBe(0)
  await ann.pane.getByRole('textbox').press('Shift+ArrowUp')
  await ann.page.keyboard.press('ArrowUp')
  expect(await ann.pane.locator(':focus').getAttribute('aria-label')).toMatch(/^bob: see #typing 👋.?, .*20\d\d/)
  await ann.page.keyboard.press('c')
  await expect.poll(() => ann.page.evaluate(() => navigator.clipboard.readText())).toMatch(/^see #typing 👋/)
})

test('notifications combine, name their workspace, and close when read elsewhere or deleted', async () => {
  const channel = await Channel.create('notify')
  const ann = await enter('ann', '', { permissions: ['notifications'] })
  await addWorkspace(ann)
  await ann.page.keyboard.press('Control+1')
  await ann.channel('notify').waitFor()
  await inspect(ann, 'first-day')
  await button(ann, 'Turn on').click()
  await ann.page.evaluate(() => navigator.serviceWorker.ready)
  await ann.blur()
  const direct = await cluster.request<{ id: string }>('bob', 'dms', { user_ids: [cluster.user('ann').id] })
  let last = ''
  for (const text of ['hey :wave:', 'two', 'three'])
    last = (await cluster.request<{ message_id: string }>('bob', `channels/${direct.id}/messages`, { text })).message_id
  const [mention] = await channel.post(['@ann a secret'])
  const shown = async () => (await ann.notifications()).map((parts) => parts.join(': ')).sort()
  const combined = expect.stringMatching(/^bob sent you a message \(3\) · Acme: hey 👋.?\ntwo\nthree$/)
  await expect.poll(shown).toEqual([expect.stringContaining('a secret'), combined])
  await request('DELETE', 'bob', `channels/${channel.id}/messages/${mention}`)
  await expect.poll(shown).toEqual([combined])
  await cluster.request('ann', `channels/${direct.id}/mark_read`, { last_read_message_id: last })
  await expect.poll(shown).toEqual([])
})

test('Threads, Mentions and Unreads have reactions, the menu and a reply field', async () => {
  const channel = await Channel.create('a-views')
  const [root] = await channel.post(['Who takes the release?'], { by: 'ann' })
  await channel.post(lines('answer', 5), { root })
  await channel.post(['@ann please look'], { by: 'carol' })
  for (const [view, text, device] of [
    ['threads', 'answer 5', {}],
    ['unreads', '@ann please', {}],
    ['mentions', '@ann please', phone],
  ] as const) {
    const ann = await enter('ann', `?view=${view}`, device)
    const card = ann.messages.locator('section, li').filter({ hasText: text }).first()
    await row(card, text).focus()
    await card.getByRole('button', { name: 'More actions' }).waitFor()
    await card.getByRole('button', { name: view === 'unreads' ? /React with.*eyes/ : /React with.*\+1/ }).click()
    await row(card, text).getByRole('button', { pressed: true }).first().waitFor()
    await card.getByRole('button', { name: /^Reply…/ }).click()
    await card.getByRole('textbox').fill(`from ${view}`)
    await inspect(ann, `view-${view}`)
    await card.getByRole('button', { name: 'Send', exact: true }).click()
    await expect
      .poll(() => cluster.run('search', '--workspace', 'acme', '--user', 'bob', view))
      .toContain(`from [${view}]`)
    if (view !== 'unreads') await expect.poll(() => row(card, `from ${view}`).count()).toBe(1)
    expect(ann.page.url()).toMatch(new RegExp(`view=${view}$`))
  }
})

test('the emoji picker has categories and skin tones, and learns', async () => {
  const channel = await Channel.create('emoji')
  await channel.post(['react here'])
  const ann = await enter('ann', channel.id)
  const message = row(ann.messages, 'react here')
  await message.hover()
  await button(ann, 'Add reaction').click()
  await ann.page.getByLabel('Skin tone').selectOption('5')
  await ann.page.getByRole('group', { name: 'Categories' }).getByRole('button', { name: 'People' }).click()
  const wave = button(ann, 'wave::skin-tone-5')
  await drawn(ann)
  await inspect(ann, 'emoji-picker')
  await wave.click()
  await message.getByRole('button', { name: /wave/, pressed: true }).waitFor()
  await ann.page.reload()
  await message.hover()
  await button(ann, /React with.*wave::skin-tone-5/).waitFor()
})

test('panes resize, channels and times are links, and a description greets new members', async () => {
  const channel = await Channel.create('room')
  const [root] = await channel.post(['a message'])
  const bob = await enter('bob', `${channel.id}?about`)
  await button(bob, /^Settings$/).click()
  await bob.page.getByLabel('Description').fill('Where we plan the office move.')
  await button(bob, /^Save$/).click()
  await bob.pane.getByText('Where we plan the office move.').waitFor()
  const ann = await enter('ann', `${channel.id}?thread=${root}`)
  await ann.sees('Where we plan the office move.')
  const handle = (await ann.page.getByRole('separator', { name: 'Width of the side pane' }).boundingBox())!
  await ann.page.mouse.move(handle.x + 3, 400)
  await ann.page.mouse.down()
  await ann.page.mouse.move(handle.x - 97, 400, { steps: 4 })
  await ann.page.mouse.up()
  await ann.page.getByRole('separator', { name: 'Width of the sidebar' }).press('ArrowLeft')
  await ann.page.reload()
  await expect.poll(async () => Math.round((handle.x + 2 - (await ann.pane.boundingBox())!.x) / 10)).toBe(10)
  await inspect(ann, 'resized')
  expect(await row(ann.messages, 'a message').getByRole('link').getAttribute('href')).toContain(`${channel.id}/${root}`)
  const [tab] = await Promise.all([
    ann.context.waitForEvent('page'),
    ann.channel('general').click({ modifiers: ['Control'] }),
  ])
  await tab.getByRole('textbox', { name: /^Message.*general/ }).waitFor()
})

test('a long press opens an action sheet with large targets', async () => {
  const channel = await Channel.create('sheet')
  await channel.post(['press here'])
  const ann = await enter('ann', channel.id, phone)
  const { x, y } = (await row(ann.messages, 'press here').getByText('press here').boundingBox())!
  const devtools = await ann.context.newCDPSession(ann.page)
  await devtools.send('Input.dispatchTouchEvent', { type: 'touchStart', touchPoints: [{ x: x + 10, y: y + 10 }] })
  const sheet = ann.page.getByRole('dialog')
  await sheet.waitFor()
  await devtools.send('Input.dispatchTouchEvent', { type: 'touchEnd', touchPoints: [] })
  await inspect(ann, 'action-sheet')
  const heights = await sheet.locator('button').evaluateAll((all) => all.map((b) => b.getBoundingClientRect().height))
  expect(Math.min(...heights)).toBeGreaterThanOrEqual(44)
  await sheet.getByRole('menuitem', { name: 'Reply in thread' }).tap()
  await ann.page.getByRole('heading', { name: /^Thread/ }).waitFor()
})

test('the formatting buttons take one row on a phone', async () => {
  const ann = await enter('ann', (await Channel.create('formats')).id, phone)
  await ann.messages.getByRole('button', { name: /^Format/ }).tap()
  const box = (name: string) => ann.messages.getByRole('button', { name }).boundingBox()
  const last = (await box('Numbered list'))!
  expect(last.y).toBe((await box('Bold'))!.y)
  expect(last.x + last.width).toBeLessThanOrEqual(phone.viewport.width)
})

test('a page offers a reload after an upgrade, and reports a part that no longer loads', async () => {
  const network = await new FaultProxy(cluster.edge('eu')).open()
  const ann = await enter('ann', '', { serviceWorkers: 'block' }, network.url)
  await formats(ann)
  await ann.page.route('**/assets/**', (route) => route.fulfill({ status: 404 }))
  await ann.page.route('**/precache.json', (route) => route.fulfill({ json: ['/assets/next.js'] }))
  network.cut()
  network.restore()
  await ann.sees('A new version of Parley is available.')
  await button(ann, 'Invite people').click()
  await ann.page.getByText('Couldn’t load this part of Parley').waitFor()
  await inspect(ann, 'new-version')
  network.close()
})

test('an admin page asks before it discards changes', async () => {
  const ann = await enter('ann', 'admin/members', phone)
  const open = (name: string) => ann.page.getByRole('link', { name }).tap()
  await open('Permissions')
  await ann.page.getByRole('combobox').first().selectOption('admins')
  await inspect(ann, 'unsaved')
  for (const leave of [() => open('Members'), () => ann.page.goBack()]) {
    await leave()
    await ann.page.getByRole('dialog').getByRole('button', { name: 'Cancel' }).tap()
    expect(await ann.page.getByRole('combobox').first().inputValue()).toBe('admins')
  }
  await open('Members')
  await ann.page.getByRole('dialog').getByRole('button', { name: 'Discard' }).tap()
  await ann.page.getByRole('heading', { name: 'Members', level: 1 }).waitFor()
})
