import type { Browser, BrowserContextOptions, Locator, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest'
import type { App } from '../../web/src/chat/model/types'
import { defects } from './axe'
import { serveDemo, type Demo } from './screens.demo'
import { draftOf, openBrowser } from './user'

/** Tests the chat's components in a browser, on the fake model. Scripts in the page reach the model as `demo`. */
declare const demo: App

let server: Demo
let browser: Browser
let page: Page
const errors: string[] = []

beforeAll(async () => {
  server = await serveDemo()
  browser = await openBrowser()
})

afterEach(async () => {
  await page?.close()
  expect(errors.splice(0)).toEqual([])
})

afterAll(async () => {
  await browser?.close()
  server?.close()
})

/** Opens #random, which ends with a message in each state. */
async function open({ time, ...options }: BrowserContextOptions & { time?: string } = {}) {
  page = await browser.newPage({ locale: 'en-GB', viewport: { width: 1280, height: 800 }, ...options })
  page.on('pageerror', (err) => errors.push(String(err)))
  if (time) await page.clock.install({ time })
  await page.goto(`${server.origin}/w/acme/C0001?channels=4&people=16&messages=1`)
  await composer().waitFor()
  await page.evaluate(() => demo.close()) // stops the simulated posts
}

const composer = () => page.getByRole('textbox', { name: /^Message/ })
const button = (name: string | RegExp, scope: Page | Locator = page) => scope.getByRole('button', { name, exact: true })
const channel = (name: string | RegExp) => page.getByRole('navigation').getByRole('link', { name, exact: true })
const row = (text: string) => page.getByRole('main').getByRole('article').filter({ hasText: text })
const pane = () => page.getByRole('complementary')
const dialog = () => page.getByRole('dialog')
const choose = (name: string) => page.getByRole('menuitem', { name }).click()
const press = (key: string) => page.keyboard.press(key)
const gone = (locator: Locator) => locator.waitFor({ state: 'detached' })
const focused = (locator: Locator) => locator.and(page.locator(':focus')).waitFor()

async function post(text: string) {
  await composer().fill(text)
  await button('Send').click()
}

/** Returns the horizontal position at which each character first occurs in the last message. */
function positions(characters: string): Promise<number[]> {
  return page
    .locator('article p[dir]')
    .last()
    .evaluate(
      (paragraph, characters) =>
        [...characters].map((character) => {
          const nodes = document.createTreeWalker(paragraph, NodeFilter.SHOW_TEXT)
          while (nodes.nextNode()) {
            const at = nodes.currentNode.textContent!.indexOf(character)
            if (at < 0) continue
            const range = new Range()
            range.setStart(nodes.currentNode, at)
            range.setEnd(nodes.currentNode, at + 1)
            return range.getBoundingClientRect().left
          }
          return NaN
        }),
      characters,
    )
}

test('each line has its own direction, and overrides do not reverse links or code', async () => {
  await open()
  for (const [text, leftToRight] of [
    ['مرحبا\nReady?', 'R?'],
    ['Ready\nתודה!', '!ת'],
    ['see \u202e https://example.org/z', 'hz'],
    ['see \u202e `quiz`', 'qz'],
  ] as const) {
    await post(text)
    const [left, right] = await positions(leftToRight)
    expect(left, text).toBeLessThan(right!)
  }
})

test('the day separator changes at midnight, also after a 23-hour day', async () => {
  await open({ timezoneId: 'Europe/Berlin', time: '2026-03-29T23:50:00+02:00' })
  await page.getByRole('heading', { name: 'Today' }).waitFor()
  await page.clock.fastForward('15:00')
  await page.getByRole('heading', { name: 'Yesterday' }).waitFor()
})

test('the composer and shortcuts work with an IME and other keyboard layouts', async () => {
  await open()
  await composer().fill('ship it now')
  await composer().dispatchEvent('keydown', { key: 'Enter', keyCode: 229 })
  for (const key of ['Home', ...Array(5).fill('ArrowRight'), ...Array(3).fill('Shift+ArrowRight')])
    await composer().press(key)
  await composer().dispatchEvent('keydown', { key: 'β', code: 'KeyB', ctrlKey: true })
  await press('End')
  await button('Mention someone').click()
  await page.getByRole('listbox').waitFor()
  expect(await draftOf(composer())).toBe('ship *it* now @')

  await composer().dispatchEvent('keydown', { key: 'л', code: 'KeyK', ctrlKey: true })
  await page.getByRole('dialog', { name: 'Jump to' }).waitFor()
  await press('Escape')
  await focused(composer())
  await composer().dispatchEvent('keydown', { key: '/', code: 'Digit7', ctrlKey: true, shiftKey: true })
  await page.getByRole('dialog', { name: 'Keyboard shortcuts' }).waitFor()
})

test('history navigation closes dialogs and confirmations', async () => {
  await open()
  for (const key of ['Control+,', 'Shift+Escape']) {
    await channel('general').click()
    await press(key)
    await dialog().waitFor()
    await page.goBack()
    await gone(dialog())
  }
})

test.for([1280, 390])('a dialog asks before it discards input, at %i px', async (width) => {
  await open()
  await channel('general').click()
  await button('Add a channel').click()
  await choose('New channel')
  await page.setViewportSize({ width, height: 800 })
  const url = page.url()
  const name = dialog().getByLabel('Name')
  await name.fill('launch')
  for (const leave of [
    () => press('Escape'),
    () => page.mouse.click(2, 2),
    () => button('Close', dialog()).click(),
    () => page.goBack(),
  ]) {
    await leave()
    await focused(button('Keep editing'))
    await press('Enter')
    await button('Create').waitFor()
    expect([await name.inputValue(), page.url()]).toEqual(['launch', url])
  }
  // A page cannot cancel a repeated Escape.
  for (let n = 0; n < 3; n++) {
    await press('Escape')
    await focused(button('Keep editing'))
    await press('Escape')
    await button('Create').waitFor()
  }
  await press('Control+k')
  expect(await name.inputValue()).toBe('launch')
  expect(await page.evaluate(() => dispatchEvent(new Event('beforeunload', { cancelable: true })))).toBe(false)

  await page.goBack()
  await focused(button('Keep editing'))
  expect(await defects(page, `discard-${width}`)).toEqual([])
  await button('Discard changes').click()
  await gone(dialog())
  await page.waitForURL(/C0001/)
})

test('a chosen recipient is input, and the Back button saves notification keywords', async () => {
  await open()
  await press('Control+Shift+K')
  await page.keyboard.type('bob')
  await dialog().getByRole('option').first().click()
  await press('Escape')
  await button('Discard changes').click()
  await gone(dialog())

  await channel('general').click()
  await button('Menu').click()
  await choose('Notifications')
  await dialog().getByLabel('Keywords').fill('outage')
  await page.goBack()
  await expect
    .poll(() => page.evaluate(() => [...demo.workspaces[0]!.notifications.settings!.keywords]))
    .toEqual(['outage'])
})

test('Arrow Up edits the last own message, and a conflict keeps the text', async () => {
  await open()
  const editor = page.getByRole('textbox', { name: 'Edit message' })
  await press('ArrowUp')
  await page.keyboard.type(' No')
  expect(await draftOf(editor)).toBe('Who can review the plan? No')
  await press('Escape')
  await focused(composer())
  await press('ArrowUp')
  await editor.fill('Ask in #design today')
  await press('Enter')
  await row('Ask in').getByRole('link', { name: '#design' }).waitFor()
  await focused(composer())

  await press('ArrowUp')
  expect(await draftOf(editor)).toBe('Ask in #design today')
  await page.evaluate(async () => {
    const message = demo.workspaces[0]!.open('C0001').items.findLast((m) => m.mine)!
    const edit = message.edit.bind(message)
    await edit('From another window')
    message.edit = (text, version) => (version === message.version ? edit(text) : Promise.reject({ kind: 'conflict' }))
  })
  await editor.fill('Final text')
  await press('Enter')
  await page.getByRole('alert').getByText('edited in another window').waitFor()
  await press('Enter')
  await row('Final text').getByText('(edited)').waitFor()
})

test('the editor shows a mention by name and keeps it', async () => {
  await open()
  const own = await page.evaluateHandle(() => demo.workspaces[0]!.open('C0001').items.findLast((m) => m.mine)!)
  await own.evaluate((message) => message.edit('Ask <@U0001>'))
  await press('ArrowUp')
  const editor = page.getByRole('textbox', { name: 'Edit message' })
  expect(await draftOf(editor)).toBe('Ask @bob')
  await page.keyboard.type(' today\n')
  await gone(editor)
  expect(await own.evaluate((message) => message.text)).toBe('Ask <@U0001> today')
})

test('messages can be reacted to, pinned, saved and deleted by keyboard', async () => {
  await open()
  const thanks = row('Thanks @Ann')
  await thanks.click()
  await press('p')
  expect(await thanks.getByText('Pinned').count(), 'typing after a click is not a shortcut').toBe(0)
  await composer().clear()
  await composer().click()
  await gone(button('More actions'))
  await press('Shift+ArrowUp')
  await press('r')
  await page.keyboard.type('hea')
  await press('Enter')
  await focused(thanks)
  expect(await button(':heart: 1 reaction').getAttribute('title')).toBe('you reacted with :heart:')
  await press('p')
  await press('a')
  await thanks.getByText('Pinned by Ann').waitFor()
  await thanks.getByText('Saved for later').waitFor()

  await button('More actions', thanks).press('Enter')
  await focused(page.getByRole('menuitem').first())
  expect(await page.getByRole('menuitem', { name: 'Edit message' }).count()).toBe(0)
  await press('Escape')
  await focused(button('More actions', thanks))

  await thanks.press('Delete')
  await press('Escape')
  await focused(thanks)
  await press('Delete')
  await press('Enter')
  await gone(thanks)
  await focused(composer())
  expect(await row('This message was deleted').count()).toBe(1)
  await row('Who can review').first().press('Delete')
  await press('Enter')
  await button(/^2 replies/, row('This message was deleted')).waitFor()
})

test('a dismissed menu does not take the focus back', async () => {
  await open()
  await row('Thanks @Ann').hover()
  await button('More actions').click()
  const next = await composer().elementHandle()
  await page.getByRole('menu').evaluate((menu, field) => {
    menu.closest<HTMLElement>('[popover]')?.hidePopover()
    field?.focus()
  }, next)
  await gone(page.locator('[role=menu]'))
  expect(await composer().evaluate((field) => field === document.activeElement)).toBe(true)
})

test('a tap shows the message toolbar on a phone', async () => {
  await open({ hasTouch: true, isMobile: true, viewport: { width: 360, height: 740 } })
  await page.getByText('The release checklist').tap()
  await button('React with :eyes:').tap()
  await button(':eyes: 2 reactions').tap()
  await button(':eyes: 1 reaction').waitFor()
  await button('More actions').tap()
  await page.getByRole('menuitem', { name: 'View reactions' }).tap()
  await dialog().getByText('Bob, Carla, and you').waitFor()
})

test('a mention leads to its reply, and a reply can also go to the channel', async () => {
  await open()
  // The list marks the channel read in its first frame, which would clear the mention that is added below.
  await channel('random').waitFor()
  await page.evaluate(async () => {
    for (const workspace of demo.workspaces) await workspace.markAllRead()
  })
  await page.waitForFunction(() => document.title.startsWith('#random'))
  await page.evaluate(() => void Object.assign(demo.workspaces[0]!.threadList.items[0]!.message, { newReplies: 1 }))
  await button('Threads, 1 unread').waitFor()
  expect(await page.title()).toMatch(/^• /)
  await page.evaluate(() => void Object.assign(demo.workspaces[0]!.channel('C0001')!, { mentions: 1 }))
  await button('View mentions').click()
  await page.getByRole('link', { name: '#random · Thread' }).click()
  await pane().getByText('I can, after lunch').waitFor()
  await button('Threads').waitFor()
  await focused(pane().getByRole('textbox'))

  await button('Emoji').click()
  await press('Escape')
  await pane().getByRole('checkbox', { name: 'Also send to #random' }).check()
  await pane().getByRole('textbox').fill('Shipped')
  await press('Enter')
  expect(await pane().getByRole('checkbox').isChecked()).toBe(false)
  await button('Show in conversation').click()
  await button(/^Replied to a thread: ./, row('Shipped')).click()
  await button('Unfollow thread').click()
  await button('Follow thread').waitFor()
})

test('Esc in a pane does not mark a channel as read', async () => {
  await open()
  // The channel stays unread only while its 14 unread messages do not fit in the window.
  await page.setViewportSize({ width: 1280, height: 450 })
  await page.goto(`${server.origin}/w/acme/C0003?channels=7&people=16&messages=20&pins=`)
  await pane().press('Escape')
  await gone(pane())
  const unread = channel(/^design, .*\d+ unread/)
  await unread.waitFor()
  await composer().press('Escape')
  await gone(unread)
})

test('a channel that a pane hides stays unread', async () => {
  await open({ viewport: { width: 900, height: 800 } })
  await page.goto(`${server.origin}/w/acme/C0003?messages=20&about`)
  await pane().getByRole('listitem').first().waitFor()
  await channel(/^design, .*14 unread/).waitFor()
})

test('direct messages open from the dialog, the profile card and the switcher', async () => {
  await open()
  const writesTo = (names: string) => focused(page.getByRole('textbox', { name: `Message ${names}`, exact: true }))
  await button('Bob', row('The release checklist')).click()
  await button('Message', dialog()).click()
  await writesTo('Bob')

  await press('Control+Shift+K')
  for (const name of ['grace', 'hiro']) {
    await page.keyboard.type(name)
    await page.getByRole('option', { name }).waitFor()
    await press('Enter')
  }
  await press('Enter')
  await writesTo('Grace, Hiro')
  await channel('Grace, Hiro').hover()
  await button('Close conversation with Grace, Hiro').click()
  await gone(channel('Grace, Hiro'))

  await press('Control+k')
  await page.keyboard.type('dimitri')
  await page.getByRole('option', { name: 'Carla, Dimitri' }).waitFor()
  await press('Enter')
  await writesTo('Dimitri')
  await page.getByText('Dimitri has paused notifications').waitFor()
})

test('channel settings keep concurrent changes, and archiving removes the composer', async () => {
  await open()
  await page.getByTitle('Channel details').click()
  await button('Settings').click()
  await dialog().getByLabel('Name').fill('Water Cooler')
  await page.evaluate(() => demo.workspaces[0]!.updateChannel('C0001', { topic: 'Set by Bob' }))
  await press('Enter')
  await gone(dialog())
  await page.getByRole('main').locator('header', { hasText: 'water-cooler' }).getByText('Set by Bob').waitFor()
  await button('Archive').click()
  await button('Archive', dialog()).click()
  await gone(composer())
  await button('Unarchive').first().click()
  await composer().waitFor()
})

test('the author can add a mentioned non-member, and a removed member sees no messages', async () => {
  await open()
  await post('@priya please look')
  await button('Add to channel').click()
  await page.getByText('Priya was added').waitFor()

  await button(/^2 replies/).click()
  await page.evaluate(
    () => void Object.assign(demo.workspaces[0]!.channel('C0001')!, { isMember: false, noAccess: true }),
  )
  await page.getByText('You don’t have access').waitFor()
  expect(await page.getByRole('article').or(button('Join')).count()).toBe(0)
})

test('search offers no retry for an invalid query, and drops deleted results', async () => {
  await open()
  await press('Control+Shift+F')
  await page.keyboard.type('from:nobody\n')
  await page.getByRole('alert').waitFor()
  expect(await button('Try again').count()).toBe(0)
  await page.getByRole('searchbox').fill('checklist')
  await press('Enter')
  await page.getByRole('main').getByRole('listitem').click()
  await row('checklist').press('Delete')
  await press('Enter')
  await gone(dialog())
  await page.goBack()
  await page.getByText('No results').waitFor()
})

test('status, snooze, schedule and theme are saved to the account', async () => {
  await open({ timezoneId: 'Europe/Berlin', time: '2026-03-27T15:00:00+01:00' })
  await button(/^Your account/).click()
  await choose('Set a status')
  await button('Out sick').click()
  await button('Save').click()
  await button(/^Your account.*Out sick/).click()
  await choose('Do not disturb')
  await page.getByLabel('Pause notifications').selectOption({ label: 'Until 9:00 on Monday' })
  await page.getByLabel('Pause on a schedule').check()
  await page.getByRole('checkbox', { name: 'Sun' }).uncheck()
  await button('Save').click()
  await gone(dialog())
  await press('Control+,')
  await page.getByLabel('Dark').check()
  await page.locator('html[data-theme=dark]').waitFor()

  const saved = await page.evaluate(() => {
    const { me, account } = demo.workspaces[0]!
    return { expires: me.status?.expires, ...account.dnd, ...account.preferences }
  })
  expect(saved).toMatchObject({
    expires: Date.parse('2026-03-28T00:00:00+01:00'),
    snoozeUntil: Date.parse('2026-03-30T09:00:00+02:00'),
    schedule: { days: [1, 2, 3, 4, 5, 6], start: '22:00', end: '08:00' },
    theme: 'dark',
  })
})

test('files can be pasted and dropped, but a picture that comes with copied text is ignored', async () => {
  await open()
  const transfer = (type: 'paste' | 'drop', name: string, text = '') =>
    composer().evaluate(
      (field, { type, name, text }) => {
        const data = new DataTransfer()
        data.items.add(new File(['x'], name))
        if (text) for (const format of ['text/plain', 'text/html']) data.setData(format, text)
        const init = { clipboardData: data, dataTransfer: data, bubbles: true }
        field.dispatchEvent(type === 'paste' ? new ClipboardEvent(type, init) : new DragEvent(type, init))
      },
      { type, name, text },
    )
  await transfer('paste', 'pasted.pdf')
  await transfer('paste', 'cells.png', 'Q1')
  await transfer('drop', 'dropped.pdf')
  await button('Send').click()
  expect(await row('pasted.pdf').locator('.file bdi').allInnerTexts()).toEqual(['pasted.pdf', 'dropped.pdf'])
})

test('@channel and a retention period that deletes messages need confirmation', async () => {
  await open()
  await post('@channel lunch is here')
  await button('Cancel', dialog()).click()
  expect([await draftOf(composer()), await row('lunch is here').count()]).toEqual(['@channel lunch is here', 0])
  await composer().press('Enter')
  await dialog().getByText('up to 14 people').waitFor()
  await press('Enter')
  await row('lunch is here').waitFor()
  await focused(composer())

  await page.getByTitle('Channel details').click()
  await button('Change retention').click()
  await dialog().getByLabel('Keep messages').selectOption('days')
  await dialog().getByLabel('Days', { exact: true }).fill('30')
  await press('Enter')
  await dialog().getByText('deletes 12,480 messages').waitFor()
  await press('Enter')
  await button('Save and delete').click()
  await page.getByRole('main').getByText('deleted after 30 days').waitFor()
})

/** Pastes into the composer. */
const pasteText = (text: string, html = '') =>
  composer().evaluate(
    (field, content) => {
      const clipboardData = new DataTransfer()
      for (const [type, data] of Object.entries(content)) if (data) clipboardData.setData(type, data)
      field.dispatchEvent(
        new ClipboardEvent('paste', {
          clipboardData,
          bubbles: true,
          cancelable: true,
        }),
      )
    },
    { 'text/plain': text, 'text/html': html },
  )

test('links and lists can be written with the keyboard, pasted and undone', async () => {
  await open()
  const hasText = (text: string) => expect.poll(() => draftOf(composer())).toBe(text)
  await composer().pressSequentially('the plan')
  await press('Control+a')
  await pasteText('https://x.org/plan')
  await hasText('[the plan](https://x.org/plan)')
  await press('Control+z')
  await hasText('the plan')

  await press('Control+a')
  await press('Control+Shift+U')
  await page.keyboard.type('https://x.org')
  await press('Control+Shift+Digit7')
  await press('End')
  await press('Shift+Enter')
  await hasText('1. [the plan](https://x.org)\n2. ')
  await press('Shift+Enter')
  await hasText('1. [the plan](https://x.org)\n')
  await press('Control+z')
  await hasText('1. [the plan](https://x.org)\n2. ')

  await composer().fill('Buy')
  await pasteText('Tea\nMilk', '<ul><li>Tea<li><a href="https://x.org/milk">Milk</a></ul>')
  await hasText('Buy\n- Tea\n- <https://x.org/milk|Milk>')
  await press('Enter')
  await expect.poll(() => row('Buy').getByRole('listitem').allInnerTexts()).toEqual(['Tea', 'Milk'])
})
