import { execFileSync, spawn, type ChildProcessWithoutNullStreams } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Browser, Locator } from 'playwright-core'
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest'
import { Cluster, until } from './cluster'
import { act, button, dialog, gone, row, shot } from './daily/feature'
import { openBrowser, User } from './user'

/** Ann uses every kind of control, a modal, shortcuts and the Home tab of a Bolt app. */
const cluster = new Cluster()
let browser: Browser
let ann: User
let app: ChildProcessWithoutNullStreams | undefined
let token = ''
let output = ''

interface Payload {
  type: string
  callback_id?: string
  actions?: Record<string, unknown>[]
  view?: { callback_id: string; state: { values: Record<string, { a: object }> } }
}
const payloads: Payload[] = []

const text = (text: string) => ({ type: 'plain_text', text, emoji: true })
const option = (name: string) => ({ text: text(name), value: name.toLowerCase() })
const options = ['Low', 'High'].map(option)
const push = (action_id: string, label: string, more = {}) => ({
  type: 'button',
  action_id,
  text: text(label),
  ...more,
})
const menu = (type: string, name: string, more = {}) => ({ type, action_id: name, placeholder: text(name), ...more })
const actions = (...elements: object[]) => ({ type: 'actions', elements })
const section = (words: string, accessory?: object) => ({ type: 'section', text: text(words), accessory })
const input = (label: string, type: string, element = {}, block = {}) => ({
  type: 'input',
  block_id: label,
  label: text(label),
  element: { type, action_id: 'a', ...element },
  ...block,
})

const form = {
  type: 'modal',
  callback_id: 'form',
  title: text('New ticket'),
  submit: text('Next'),
  close: text('Discard'),
  blocks: [
    input('Title', 'plain_text_input', { min_length: 3 }, { hint: text('Keep it short.') }),
    input('Steps', 'plain_text_input', { multiline: true }, { optional: true }),
    actions(push('extend', 'Extend')),
    input('Tags', 'multi_static_select', { options, initial_options: [option('Low')] }),
    input('Watchers', 'multi_users_select'),
    input('Channels', 'multi_channels_select'),
    input('Conversations', 'multi_conversations_select'),
    input('Hosts', 'multi_external_select'),
    input('Count', 'number_input', { is_decimal_allowed: false, initial_value: '2' }),
    input('Email', 'email_text_input'),
    input('Link', 'url_text_input'),
    input('Notes', 'rich_text_input'),
  ],
}
const details = {
  type: 'modal',
  callback_id: 'details',
  notify_on_close: true,
  title: text('Details'),
  submit: text('Create'),
  blocks: [input('Priority', 'radio_buttons', { options, initial_option: option('Low') })],
}
const home = { type: 'home', blocks: [section('You have 2 open tickets.', push('refresh', 'Refresh'))] }

const manifest = {
  display_information: { name: 'Tickets', description: 'Tracks support tickets' },
  features: {
    bot_user: { display_name: 'tickets' },
    app_home: { home_tab_enabled: true },
    shortcuts: [
      { type: 'global', callback_id: 'new', name: 'New ticket', description: 'Opens a ticket' },
      { type: 'message', callback_id: 'attach', name: 'Attach to ticket', description: 'Attaches a message' },
    ],
  },
  oauth_config: { scopes: { bot: ['chat:write', 'chat:write.public', 'commands'] } },
  settings: {
    socket_mode_enabled: true,
    interactivity: { is_enabled: true },
    event_subscriptions: { bot_events: ['app_home_opened'] },
  },
}

async function startApp() {
  const secrets = await cluster.admin<{ token: string; app_token: string }>('apps', {
    manifest: JSON.stringify(manifest),
  })
  const engines = join(import.meta.dirname, '../../tools/engines/engines')
  const sdks = execFileSync(engines, ['path', 'slack-clients'], { encoding: 'utf8' }).trim()
  token = secrets.token
  app = spawn(process.execPath, [join(import.meta.dirname, 'apps/elements.cjs')], {
    env: {
      NODE_PATH: join(sdks, 'node_modules'),
      SLACK_API_URL: `${cluster.edge('eu')}/slack/api/`,
      SLACK_BOT_TOKEN: token,
      SLACK_APP_TOKEN: secrets.app_token,
      VIEWS: JSON.stringify({ form, details, home }),
    },
  })
  app.stderr.on('data', (data) => (output += String(data)))
  createInterface(app.stdout).on('line', (line) => {
    if (line.startsWith('{')) payloads.push(JSON.parse(line) as Payload)
    else output += `${line}\n`
  })
  await until('the app has started', 60_000, () => output.includes('started\n'))
}

beforeAll(async () => {
  await Promise.all([cluster.start('--regions', 'eu', '--cells', '1'), openBrowser().then((b) => (browser = b))])
  await startApp()
  ann = await User.createSignedIn(browser, await cluster.link('ann'))
  await ann.open('general')
})

afterEach(async ({ task }) => {
  if (task.result?.state === 'fail')
    console.error(`The app's output:\n${output}`, await ann.page.getByRole('alert').allInnerTexts())
  expect(ann.errors.splice(0)).toEqual([])
})

afterAll(async () => {
  app?.kill('SIGKILL')
  await browser?.close()
  await cluster.stop()
})

async function slack(method: string, body: object) {
  const response = await fetch(`${cluster.edge('eu')}/slack/api/${method}`, {
    method: 'POST',
    headers: { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json' },
    body: JSON.stringify({ channel: 'general', ...body }),
  })
  expect(await response.json()).toMatchObject({ ok: true })
}

/** Waits until the app has received an action with these fields. */
async function received(action: object) {
  await expect.poll(() => payloads.flatMap((p) => p.actions ?? [])).toContainEqual(expect.objectContaining(action))
}

const countActions = (id: string) => payloads.filter((p) => p.actions?.[0]?.action_id === id).length
const submitted = (view: string) =>
  payloads.findLast((p) => p.type === 'view_submission' && p.view?.callback_id === view)
const hasFocus = (control: Locator) =>
  expect.poll(() => control.evaluate((e) => e === document.activeElement)).toBe(true)

/** Repeats a step until its result shows, because on a slow machine the app can miss Slack's 3 s limit. */
async function retry(step: () => Promise<unknown>, result: Locator, state: 'visible' | 'hidden' = 'visible') {
  await until(`${result.toString()} is ${state}`, 40_000, async () => {
    if ((await result.isVisible()) !== (state === 'visible')) await step()
    await result.waitFor({ state, timeout: 6_000 })
    return true
  })
}

/** Chooses an option of a menu with a search field by keyboard. */
async function pick(scope: Locator, label: string, query: string, name: string) {
  const field = scope.getByRole('combobox', { name: label, exact: true })
  const search = async () => {
    await field.clear()
    await field.fill(query)
  }
  await retry(search, scope.getByRole('option', { name, selected: true }))
  await field.press('Enter')
}

const channelId = (name: string) => cluster.info.workspaces[0]?.channels.find((c) => c.name === name)?.id

test('the controls of a message send their values', async () => {
  const confirm = { title: text('Delete it?'), text: text('It is lost.'), confirm: text('Delete'), deny: text('Keep') }
  const thumb = (name: string) => ({ text: text(name), value: name })
  await slack('chat.postMessage', {
    blocks: [
      section('Ticket 7', { type: 'overflow', action_id: 'more', options }),
      actions(
        push('take', 'Take', { style: 'primary', value: '7', accessibility_label: 'Take ticket 7' }),
        push('delete', 'Delete', { style: 'danger', confirm }),
        push('docs', 'Docs', { url: `${cluster.edge('eu')}/readyz` }),
      ),
      actions(
        menu('static_select', 'Priority', { option_groups: [{ label: text('Levels'), options }] }),
        menu('external_select', 'Host'),
        menu('users_select', 'Owner'),
        menu('channels_select', 'Channel'),
        menu('conversations_select', 'Conversation'),
      ),
      actions(menu('datepicker', 'Due', { initial_date: '2030-01-01' }), menu('timepicker', 'At'), {
        type: 'datetimepicker',
        action_id: 'when',
      }),
      section('Notify on', { type: 'checkboxes', action_id: 'notify', options }),
      section('Impact', { type: 'radio_buttons', action_id: 'impact', options }),
      input('Comment', 'plain_text_input', {}, { dispatch_action: true }),
      {
        type: 'context_actions',
        elements: [
          {
            type: 'feedback_buttons',
            action_id: 'rate',
            positive_button: thumb('Good'),
            negative_button: thumb('Bad'),
          },
          { type: 'icon_button', action_id: 'trash', icon: 'trash', text: text('Remove') },
        ],
      },
    ],
  })
  const message = row(ann.messages, 'Ticket 7')

  await button(message, 'Take ticket 7').press('Enter')
  await received({ action_id: 'take', value: '7' })
  await hasFocus(button(message, 'Take ticket 7'))
  await button(message, 'More options').click()
  await message.getByRole('menuitem', { name: 'High' }).click()
  await received({ action_id: 'more', selected_option: option('High') })

  await button(message, 'Delete').click()
  await button(dialog(ann), 'Keep').click()
  await button(message, 'Delete').click()
  await button(ann.page.getByRole('dialog', { name: 'Delete it?' }), 'Delete').press('Enter')
  await received({ action_id: 'delete' })
  const [popup] = await Promise.all([
    ann.context.waitForEvent('page'),
    message.getByRole('link', { name: 'Docs' }).click(),
  ])
  await popup.close()
  await received({ action_id: 'docs' })
  expect(countActions('delete')).toBe(1)

  await message.getByLabel('Priority').focus()
  for (const key of ['ArrowDown', 'End', 'ArrowUp', 'ArrowDown', 'Enter']) await ann.page.keyboard.press(key)
  await pick(message, 'Host', 'web', 'web-1')
  await pick(message, 'Owner', 'bob', 'bob')
  await pick(message, 'Channel', 'gen', '#general')
  await pick(message, 'Conversation', 'bob', 'bob')
  await message.getByLabel('Due').pressSequentially('02022031') // the same date in any locale's order of day and month
  await message.getByLabel('Due').press('Enter')
  await message.getByLabel('At', { exact: true }).fill('09:30')
  await message.getByLabel('Date and time').fill('2031-02-03T09:30')
  await message.getByRole('group', { name: 'Notify on' }).getByLabel('High').check()
  await message.getByRole('radiogroup', { name: 'Impact' }).getByLabel('Low').check()
  await message.getByLabel('Comment').fill('<b>on it</b>')
  await message.getByLabel('Comment').press('Enter')
  await button(message, 'Bad').press('Enter')
  await button(message, 'Remove').press('Enter')
  for (const action of [
    { action_id: 'Priority', selected_option: option('High') },
    { action_id: 'Host', selected_option: expect.objectContaining({ value: 'host1' }) },
    { action_id: 'Owner', selected_user: cluster.user('bob').id },
    { action_id: 'Channel', selected_channel: channelId('general') },
    { action_id: 'Conversation', selected_conversation: cluster.user('bob').id },
    { action_id: 'Due', selected_date: '2031-02-02' },
    { action_id: 'At', selected_time: '09:30' },
    { action_id: 'when', selected_date_time: new Date('2031-02-03T09:30').getTime() / 1000 },
    { action_id: 'notify', selected_options: [option('High')] },
    { action_id: 'impact', selected_option: option('Low') },
    { block_id: 'Comment', value: '<b>on it</b>' },
    { action_id: 'rate', value: 'Bad' },
    { action_id: 'trash' },
  ])
    await received(action)
  // The keys before Enter sent nothing.
  expect(['Priority', 'Due'].map(countActions)).toEqual([1, 1])
  await shot(ann, 'app-controls')
})

test('attachments and ephemeral messages have controls, and a missing answer is shown', async () => {
  const legacy = [
    { type: 'button', name: 'approve', text: 'Approve', value: 'yes' },
    { type: 'select', name: 'level', text: 'Level', options: [{ text: 'Top', value: 'top' }] },
  ]
  await slack('chat.postMessage', {
    attachments: [
      { blocks: [section('Request 8'), actions(push('ignore', 'Escalate'))] },
      { callback_id: 'legacy', text: 'Approve it?', actions: legacy },
    ],
  })
  const message = row(ann.messages, 'Request 8')
  await button(message, 'Escalate').click()
  await message.getByRole('progressbar', { name: 'Waiting for Tickets' }).or(message.getByRole('alert')).waitFor()

  await button(message, 'Approve').click()
  await received({ name: 'approve', value: 'yes' })
  await message.getByLabel('Level').selectOption('Top')
  await received({ name: 'level', selected_options: [{ value: 'top' }] })

  await slack('chat.postEphemeral', {
    user: cluster.user('ann').id,
    blocks: [section('Solved?', push('replace', 'Yes'))],
  })
  const notes = ann.messages.getByRole('note')
  await button(notes, 'Yes').click()
  await notes.getByText('Thanks for answering').waitFor()
  await gone(notes.getByText('Solved?'))

  await message.getByRole('alert').filter({ hasText: 'did not answer' }).first().waitFor()
  await shot(ann, 'app-no-answer')
})

test('a modal checks its inputs, and keeps them through an update and a push', async () => {
  const modal = ann.page.getByRole('dialog', { name: 'New ticket' })
  const pushed = ann.page.getByRole('dialog', { name: 'Details' })
  const title = modal.getByLabel('Title')
  await retry(async () => {
    await button(ann.messages, 'App shortcuts').click()
    await ann.page.getByRole('menuitem', { name: 'New ticket' }).click()
  }, modal)

  const otherTab = await ann.context.newPage()
  await Promise.all([otherTab.waitForResponse(/\/api\/v1\/modals/), otherTab.goto(ann.page.url()), ann.page.reload()])
  await hasFocus(title)
  expect(await otherTab.getByRole('dialog').count()).toBe(0)
  await otherTab.close()

  await title.fill('taken')
  await title.press('Enter')
  await hasFocus(modal.getByRole('combobox', { name: 'Watchers' }))
  expect(await modal.getByText('This field is required.').count()).toBe(7)

  await pick(modal, 'Watchers', 'bob', 'bob')
  await pick(modal, 'Tags', 'hi', 'High')
  await pick(modal, 'Channels', 'gen', '#general')
  await pick(modal, 'Conversations', '#gen', '#general')
  await pick(modal, 'Hosts', 'web', 'web-1')
  const typed = { Steps: 'one\ntwo', Email: 'ann@example.com', Link: 'https://example.com/a', Notes: 'a note' }
  for (const [label, value] of Object.entries(typed)) await modal.getByLabel(label).fill(value)
  await retry(() => button(modal, 'Extend').click(), modal.getByText('Extended'))

  await retry(() => button(modal, 'Next').click(), modal.getByText('This <b>title</b> is taken'))
  await hasFocus(title)
  await modal.getByRole('combobox', { name: 'Watchers' }).click()
  await modal.getByRole('option').first().waitFor()
  await shot(ann, 'app-modal')
  await ann.page.keyboard.press('Escape') // closes only the menu

  await title.fill('Disk full')
  await retry(() => title.press('Enter'), pushed)
  expect(submitted('form')?.view?.state.values).toMatchObject({
    Title: { a: { value: 'Disk full' } },
    Steps: { a: { value: typed.Steps } },
    Tags: { a: { selected_options: options } },
    Watchers: { a: { selected_users: [cluster.user('bob').id] } },
    Channels: { a: { selected_channels: [channelId('general')] } },
    Conversations: { a: { selected_conversations: [channelId('general')] } },
    Hosts: { a: { selected_options: [{ value: 'host1' }] } },
    Count: { a: { value: '2' } },
    Email: { a: { value: typed.Email } },
    Link: { a: { value: typed.Link } },
    Notes: { a: { rich_text_value: { elements: [{ elements: [{ text: typed.Notes }] }] } } },
  })
  await shot(ann, 'app-modal-pushed')
  await button(pushed, 'Back').click()
  expect(await title.inputValue()).toBe('Disk full')
  await expect.poll(() => payloads.map((p) => p.type)).toContain('view_closed')

  await retry(() => title.press('Enter'), pushed)
  await pushed.getByLabel('High').check()
  await retry(() => button(pushed, 'Create').click(), dialog(ann), 'hidden')
  expect(submitted('details')?.view?.state.values).toMatchObject({
    Priority: { a: { selected_option: option('High') } },
  })
})

test('shortcuts are in the menu of a message and in the quick switcher', async () => {
  await ann.post('the printer is on fire')
  await retry(() => act(row(ann.messages, 'printer'), 'More actions', 'Attach to ticket'), dialog(ann))
  expect(payloads.findLast((p) => p.type === 'message_action')).toMatchObject({
    callback_id: 'attach',
    message: { text: 'the printer is on fire' },
  })
  await ann.page.keyboard.press('Escape')
  await gone(dialog(ann))

  const modal = ann.page.getByRole('dialog', { name: 'New ticket' })
  await retry(async () => {
    await ann.page.keyboard.press('Control+k')
    await ann.page.keyboard.type('new tick')
    await ann.page.getByRole('option', { name: 'New ticket (Tickets)' }).click()
  }, modal)
  await button(modal, 'Discard').click()
  await gone(modal)
})

test('the list of apps leads to the Home tab', async () => {
  await button(ann.page, 'Apps').click()
  await ann.messages.getByText('Tracks support tickets').waitFor()
  await shot(ann, 'app-list')
  await button(ann.messages, 'Tickets').click()
  await ann.messages.getByRole('tabpanel', { name: 'Home' }).getByText('You have 2 open tickets.').waitFor()
  await button(ann.messages, 'Refresh').press('Enter')
  await ann.messages.getByText('Refreshed').waitFor()
  await hasFocus(ann.messages.getByRole('tabpanel'))
  await ann.messages.getByRole('tab', { name: 'Messages' }).click()
  await ann.composer.waitFor()
  await ann.messages.getByRole('tab', { name: 'Home' }).click()
  await ann.messages.getByText('You have 2 open tickets.').waitFor()
  await shot(ann, 'app-home')
})
