import type { Locator } from 'playwright-core'
import { expect, test } from 'vitest'
import { Channel, cluster, drawn, enter, inspect, inView, lines, phone, row, useCluster } from './everyday'
import { draftOf, type User } from './user'

useCluster()

const tool = (user: User, name: string) => user.messages.getByRole('toolbar').getByRole('button', { name, exact: true })
const latest = async ({ id }: Channel) =>
  (await cluster.request<{ messages: { text: string }[] }>('bob', `channels/${id}/messages?limit=1`)).messages[0]?.text

async function open(channel: Channel, options = {}): Promise<User> {
  const ann = await enter('ann', channel.id, options)
  await ann.messages.locator('.composer [contenteditable]').click()
  return ann
}

test('formats turn on and off with keys, buttons and an input method, and undo follows them', async () => {
  const channel = await Channel.create('toggles')
  const ann = await open(channel)
  const { keyboard } = ann.page
  await ann.pressKeys('Control+b', 'hi', 'Control+b', ' x', 'Enter')
  await expect.poll(() => latest(channel)).toBe('*hi* x')

  await tool(ann, 'Code').click()
  await keyboard.type('ls ')
  expect(await tool(ann, 'Code').getAttribute('aria-pressed')).toBe('true')
  await inspect(ann, 'composer-format')
  await tool(ann, 'Code').click()
  await keyboard.type('now ')
  await keyboard.press('Control+i')
  const devtools = await ann.context.newCDPSession(ann.page)
  for (const text of ['w', 'wo', 'wor'])
    await devtools.send('Input.imeSetComposition', {
      text,
      selectionStart: text.length,
      selectionEnd: text.length,
    })
  await devtools.send('Input.insertText', { text: 'word' })
  await expect.poll(() => draftOf(ann.composer)).toBe('`ls` now _word_')
  await keyboard.press('Control+z')
  expect(await draftOf(ann.composer)).not.toContain('word')
  await keyboard.press('Control+Shift+z')
  await keyboard.press('Enter')
  await expect.poll(() => latest(channel)).toBe('`ls` now _word_')
  expect(await tool(ann, 'Italic').getAttribute('aria-pressed')).toBe('false')

  await keyboard.press('Control+,')
  await ann.page.getByRole('switch', { name: /Plain text/ }).click()
  await keyboard.press('Escape')
  await ann.messages.locator('textarea').click()
  await ann.pressKeys('Control+b', 'one two ', 'Control+b', 'x', 'Enter')
  await expect.poll(() => latest(channel)).toBe('*one two* x')
  await keyboard.press('Control+,')
  await ann.page.getByRole('switch', { name: /Plain text/ }).click()
  await ann.messages.locator('.composer [contenteditable]').waitFor()
})

test('formats turn on and off on a phone', async () => {
  const channel = await Channel.create('taps')
  const ann = await open(channel, phone)
  await tool(ann, 'Formatting').tap()
  for (const text of ['one ', 'two']) {
    await tool(ann, 'Bold').tap()
    await ann.page.keyboard.type(text)
  }
  await tool(ann, 'Send').tap()
  await expect.poll(() => latest(channel)).toBe('*one* two')
})

test('keeps what the user types while an edit is being saved', async () => {
  const channel = await Channel.create('slow-edits')
  await channel.post(['lunch'], { by: 'ann' })
  const ann = await open(channel, { serviceWorkers: 'block' })
  const editor = ann.page.getByRole('textbox', { name: 'Edit message' })
  let saved = Promise.withResolvers<void>()
  await ann.page.route('**/messages/*', async (route) => {
    if (route.request().method() === 'PATCH') await saved.promise
    await route.continue()
  })
  await row(ann.messages, 'lunch').waitFor()
  await ann.composer.press('ArrowUp')
  await editor.pressSequentially(' at 12\n')
  await ann.page.keyboard.type('who joins?')
  saved.resolve()
  await editor.waitFor({ state: 'detached' })
  expect([await latest(channel), await draftOf(ann.composer)]).toEqual(['lunch at 12', 'who joins?'])

  saved = Promise.withResolvers()
  await row(ann.messages, 'lunch at 12').press('e')
  await editor.pressSequentially(' or 1\n today')
  saved.resolve()
  await expect.poll(() => latest(channel)).toBe('lunch at 12 or 1')
  await ann.messages.locator('[aria-busy=true]').waitFor({ state: 'detached' })
  await editor.press('Enter')
  await expect.poll(() => latest(channel)).toBe('lunch at 12 or 1 today')
})

test('an edit and the option to send a reply to the channel survive a reload', async () => {
  const channel = await Channel.create('reloads')
  const [root] = await channel.post(['the plan'], { by: 'ann' })
  const ann = await open(channel)
  const editor = ann.page.getByRole('textbox', { name: 'Edit message' })
  const option = ann.pane.getByRole('checkbox')
  await row(ann.messages, 'the plan').waitFor()
  await ann.composer.press('ArrowUp')
  await editor.pressSequentially(' for today')
  await ann.page.reload()
  expect(await draftOf(editor)).toBe('the plan for today')
  await editor.press('Enter')
  await expect.poll(() => latest(channel)).toBe('the plan for today')

  await channel.post(['why?'], { root })
  await ann.messages.getByText('1 reply').click()
  await option.check()
  await ann.pane.getByRole('textbox').fill('because')
  await ann.page.reload()
  expect(await option.isChecked()).toBe(true)
  await ann.pane.getByRole('textbox').press('Enter')
  await expect.poll(() => latest(channel)).toBe('because')
  expect([await option.isChecked(), await editor.count()]).toEqual([false, 0])
})

test('a reload during an upload keeps its message, sends the next one, and stays at the end', async () => {
  const channel = await Channel.create('uploads')
  await channel.post(lines('line', 20), { by: 'ann' })
  const ann = await open(channel, phone)
  const file = { name: 'report.txt', mimeType: 'text/plain', buffer: Buffer.from('the numbers') }
  await ann.page.route('**/api/v1/uploads/*', () => undefined, { times: 1 })
  const started = ann.page.waitForRequest('**/api/v1/uploads/*')
  await ann.messages.locator('input[type=file]').setInputFiles(file)
  await started
  for (const text of ['the report', 'next']) {
    await ann.composer.fill(text)
    await tool(ann, 'Send').tap()
  }
  await expect.poll(() => ann.storedData()).toContain('"next"')
  ann.page.on('dialog', (dialog) => dialog.accept())
  await ann.page.reload()
  const failed = row(ann.messages, 'the report')
  await failed.getByText('Attach the same file again').waitFor()
  await expect.poll(() => latest(channel)).toBe('next')
  await drawn(ann)
  expect([await inView(failed), await ann.page.getByText('Jump to latest').count()]).toEqual([true, 0])
})

/** Returns each visible character of the composer or of a message, followed by its formats. */
const look = (scope: Locator) =>
  scope.evaluate((element) => {
    const formats = {
      b: '.bold, strong',
      i: '.italic, em',
      s: '.struck, s',
      c: '.code, code, pre',
    }
    const walker = document.createTreeWalker(element, NodeFilter.SHOW_TEXT)
    const found: string[] = []
    while (walker.nextNode()) {
      const { parentElement: parent, textContent } = walker.currentNode
      if (!parent?.closest('[contenteditable], p, li, pre') || parent.closest('.marker, .state, button')) continue
      const names = Object.entries(formats).flatMap(([name, selector]) => (parent.closest(selector) ? name : []))
      for (const character of textContent?.match(/\S/gu) ?? []) found.push(character + names.join(''))
    }
    return found.join(' ')
  })

const paste = (user: User, text: string, html: string) =>
  user.composer.evaluate(
    (field, data) => {
      const clipboardData = new DataTransfer()
      for (const [type, value] of Object.entries(data)) if (value) clipboardData.setData(type, value)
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

const firstSeed = Number(process.env.SEED ?? 1)
const seeds = Number(process.env.SEEDS ?? 12)

test('a message looks as it did in the composer, whatever the user types, formats, pastes and undoes', async () => {
  const channel = await Channel.create('seeds')
  const ann = await open(channel)
  const { keyboard } = ann.page
  for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
    let state = seed * 7_919
    const pick = <T>(choices: readonly T[]) => choices[(state = (state * 48_271) % 2_147_483_647) % choices.length]!
    const steps: string[] = []
    const step = (name: string, run: (choice: string) => Promise<unknown>, choices: string[]) => () => {
      const choice = pick(choices)
      steps.push(`${name} ${JSON.stringify(choice)}`)
      return run(choice)
    }
    const press = (...keys: string[]) => step('press', (key) => keyboard.press(key), keys)
    // Only even seeds type or delete markers themselves. The others must never see one in the message.
    const manual = seed % 2 === 0
    const words = [
      'ok ',
      'Größe',
      ' ',
      "it's ",
      '(a)',
      'no. ',
      '日本',
      '2 ',
      ...(manual ? ['*', '_', '`', '*x* '] : []),
    ]
    const type = step('type', (text) => keyboard.type(text), words)
    const format = press('Control+b', 'Control+i', 'Control+Shift+x', 'Control+Shift+c')
    const actions = [
      ...[type, type, type, type, format, format],
      press('Shift+Enter', 'Control+z', 'Control+Shift+z', ...(manual ? ['Backspace', 'Delete'] : [])),
      press('Home', 'End', 'ArrowLeft', 'Control+ArrowLeft', 'Shift+Home', 'Control+Shift+ArrowLeft'),
      step('click', (name) => tool(ann, name).click(), ['Bold', 'Quote', 'Bulleted list', 'Numbered list']),
      step('paste', (text) => paste(ann, text, text === 'rich' ? '<p>a <i>rich</i> text</p>' : ''), ['rich', 'p q\nr']),
    ]
    for (let n = 0; n < 16; n++) await pick(actions)()
    await keyboard.press('Control+End')
    await keyboard.type(` seed${seed}`)
    await drawn(ann)
    const [draft, shown] = [await draftOf(ann.composer), await look(ann.composer)]
    const context = `SEED=${seed} SEEDS=1: ${JSON.stringify(draft)} after ${steps.join(', ')}`
    await keyboard.press('Control+Enter')
    await expect.poll(() => latest(channel), { message: context }).toBe(draft.replace(/^\s*\n/, ''))
    const sent = await look(ann.messages.getByRole('article').last())
    expect.soft(sent, context).toBe(shown)
    if (!manual) expect.soft(sent, context).not.toMatch(/[*_~`]/)
  }
})
