import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, vi, onTestFinished } from 'vitest'
import { language } from '../../ui/language.svelte'
import { ApiError } from '../model/problem'
import { parseRich } from '../model/rich'
import type { HttpClient, Rich } from '../model/types'
import { clientId } from './client-id'
import { bare, findControls, type Control } from './controls'
import type { Form } from './form.svelte'
import { Interactions } from './interactions.svelte'
import { s } from './strings'
import type { InteractionRequest, InteractionResult, ModalStack } from './wire'

const text = (text: string) => ({ type: 'plain_text', text })
const option = (value: string) => ({ value, text: text(value.toUpperCase()) })
const input = (id: string, element: object, more = {}) => ({
  type: 'input',
  block_id: id,
  label: text(id),
  element: { action_id: 'a', type: 'plain_text_input', ...element },
  ...more,
})
const actions = (element: object) => ({ type: 'actions', block_id: 'b', elements: [{ action_id: 'a', ...element }] })
const view = (id: string) => ({ id, app_id: 'U9', hash: '', content: {} })
const stack = (version: number, ...ids: string[]): ModalStack => ({ version, views: ids.map(view) })
const offline = () => new ApiError('offline', 'cannot reach the server')

function open() {
  const get = vi.fn<() => Promise<ModalStack>>()
  const post = vi.fn<(path: string, body: InteractionRequest, options: object) => Promise<InteractionResult>>()
  post.mockResolvedValue({})
  const interactions = new Interactions({ get, post } as unknown as HttpClient)
  return { get, post, interactions, form: interactions.form('U9', { view_id: 'V1' }) }
}

/** Shows content in a form, and returns its controls. */
function show(form: Form, rich: Rich) {
  const controls = [...findControls(parseRich(rich)).values()]
  form.setControls(controls)
  return controls as [Control, Control, ...Control[]]
}

const values = (form: Form, control: Control) => form.value(control).map(({ value }) => value)

describe('controls', () => {
  const file = join(import.meta.dirname, '../../../../slack/blockkit/testdata/rich_text.json')
  const richText = JSON.parse(readFileSync(file, 'utf8')) as { source: string; value: object }

  it.each([
    [{ type: 'static_select', options: [option('x')], initial_option: option('x') }, ['x']],
    [{ type: 'checkboxes', options: [option('x')], initial_options: [option('x'), option('gone')] }, ['x']],
    [{ type: 'multi_users_select', initial_users: ['U1', 'U2'] }, ['U1', 'U2']],
    [{ type: 'datetimepicker', initial_date_time: 1790000000 }, ['1790000000']],
    [{ type: 'number_input', initial_value: '0' }, ['0']],
    [
      { type: 'rich_text_input', initial_value: { type: 'rich_text', elements: [{ text: 'a' }, { text: 'b' }] } },
      ['a\nb'],
    ],
    [{ type: 'rich_text_input', initial_value: richText.value }, [richText.source]],
  ])('has the initial value of %j', (element, expected) => {
    const { form } = open()
    expect(values(form, show(form, { blocks: [input('b', element)] })[0])).toEqual(expected)
  })

  it('finds the controls in carousels and containers', () => {
    const card = { type: 'card', block_id: 'c', actions: [{ type: 'button', action_id: 'a' }] }
    const blocks = [
      { type: 'carousel', elements: [card] },
      { type: 'container', child_blocks: [actions({ type: 'button' })] },
    ]
    expect(show(open().form, { blocks }).map((c) => c.blockId)).toEqual(['c', 'b'])
  })

  it('marks unknown elements, and drops addresses with other schemes', () => {
    const elements = [{ type: 'file_input' }, { type: 'overflow', options: [{ ...option('x'), url: 'javascript:a' }] }]
    expect(show(open().form, { blocks: [{ type: 'actions', elements }] })).toMatchObject([
      { kind: 'unsupported', type: 'file_input' },
      { kind: 'overflow', options: [{ href: '' }] },
    ])
  })

  it('identifies a legacy action by the positions of its attachment and of itself', async () => {
    const { form, post } = open()
    const legacy = [
      { type: 'button', text: 'Docs', url: 'https://a.example' },
      { type: 'button', value: 'yes' },
    ]
    const [link, yes] = show(form, { attachments: [{ text: 'first' }, { actions: legacy }] })
    await form.press(link)
    await form.press(yes)
    expect(post.mock.calls.map(([, body]) => body)).toMatchObject([
      { attachment_id: 2, block_id: undefined, action_id: '1', inputs: [{ action_id: '1', values: ['yes'] }] },
    ])
  })
})

describe('a form', () => {
  it('keeps what the user typed for as long as an input keeps its IDs', () => {
    const { form } = open()
    const [kept, removed] = show(form, { blocks: [input('kept', {}), input('removed', {})] })
    form.set(kept, [bare('typed')])
    form.set(removed, [bare('typed')])
    show(form, { blocks: [input('kept', { initial_value: 'new' })] })
    const updated = show(form, { blocks: [input('removed', {}), input('kept', { initial_value: 'new' })] })
    expect(updated.map((control) => values(form, control))).toEqual([[], ['typed']])
  })

  it('shows a new initial value of a control outside input blocks', async () => {
    const { form } = open()
    const menu = { type: 'static_select', options: ['x', 'y'].map(option) }
    await form.choose(show(form, { blocks: [actions(menu)] })[0], [bare('x')])
    expect(values(form, show(form, { blocks: [actions(menu)] })[0])).toEqual(['x'])
    expect(values(form, show(form, { blocks: [actions({ ...menu, initial_option: option('y') })] })[0])).toEqual(['y'])
  })

  it.each([
    [{}, ' ', s.required],
    [{ min_length: 3 }, '😀😀', s.tooShort(3)],
    [{ max_length: 2 }, '😀😀', undefined],
    [{ max_length: 2 }, 'abc', s.tooLong(2)],
    [{ type: 'number_input' }, '1.5', s.notInteger],
    [{ type: 'number_input', is_decimal_allowed: true, max_value: '2' }, '1,5', undefined],
    [{ type: 'number_input', is_decimal_allowed: true, max_value: '2' }, '1,250', s.tooLarge(2)],
    [{ type: 'number_input', is_decimal_allowed: true }, '1,2,5', s.notNumber],
    [{ type: 'number_input', min_value: '0' }, '-1', s.tooSmall(0)],
    [{ type: 'email_text_input' }, 'ann', s.notEmail],
    [{ type: 'url_text_input' }, 'javascript:a', s.notUrl],
  ])('checks %j with %j before it submits', async (element, typed, error) => {
    const { form, post } = open()
    const [control] = show(form, { blocks: [input('b', element), input('empty', {}, { optional: true })] })
    form.set(control, [bare(typed)])
    expect([await form.submit(), form.errors.get('b'), post.mock.calls.length]).toEqual([!error, error, error ? 0 : 1])
  })

  it.each([
    ['en', '1,250', ['1250', '1.125']],
    ['de', '1,250', ['1.250', '1.125']],
    ['de', '1.250,5', ['1250.5', '1.125']],
  ] as const)('in %s, sends %s and an initial value as canonical decimals', async (chosen, typed, expected) => {
    await language.choose(chosen)
    onTestFinished(() => language.choose('en'))
    const { form, post } = open()
    const element = { type: 'number_input', is_decimal_allowed: true }
    const [control] = show(form, { blocks: [input('b', element), input('c', { ...element, initial_value: '1.125' })] })
    form.set(control, [bare(typed)])
    await form.submit()
    expect(post.mock.calls[0]?.[1]).toMatchObject({ inputs: expected.map((value) => ({ values: [value] })) })
  })

  it('shows the errors of the app, also for a block that it does not have', async () => {
    const { form, post } = open()
    const [control] = show(form, { blocks: [input('b', { initial_value: 'x' })] })
    post.mockResolvedValue({ errors: { b: 'Taken', other: 'Try later' } })
    expect([await form.submit(), form.errors.get('b'), form.problem]).toEqual([false, 'Taken', 'Try later'])
    form.set(control, [bare('y')])
    expect(form.errors.size).toBe(0)
  })

  it('restores the value and sends nothing if the user declines the confirmation', async () => {
    const { form, post, interactions } = open()
    const [control] = show(form, { blocks: [actions({ type: 'datepicker', initial_date: '2030-01-01', confirm: {} })] })
    const chosen = form.choose(control, [bare('2031-01-01')])
    interactions.confirming?.answer(false)
    await chosen
    expect([values(form, control), post.mock.calls]).toEqual([['2030-01-01'], []])
  })

  it('sends one click for a double click, and the last of several changes', async () => {
    const { form, post } = open()
    const blocks = [actions({ type: 'button' }), { ...actions({ type: 'timepicker' }), block_id: 'time' }]
    const [button, time] = show(form, { blocks })
    await Promise.all([form.press(button), form.press(button)])
    expect(post).toHaveBeenCalledOnce()
    await Promise.all(['01:00', '02:00', '03:00'].map((value) => form.choose(time, [bare(value)])))
    expect(post.mock.calls.slice(1).map(([, body]) => body.inputs?.[0]?.values)).toEqual([['01:00'], ['03:00']])
  })

  it('reuses the idempotency key until the server has given an answer', async () => {
    const { form, post } = open()
    const [button] = show(form, { blocks: [actions({ type: 'button' })] })
    post.mockRejectedValueOnce(offline()).mockRejectedValueOnce(new ApiError('conflict', 'the app is offline'))
    await form.press(button)
    await form.press(button)
    expect(form.failure(button)?.message).toBe('the app is offline')
    await form.press(button)
    const [first, second, third] = post.mock.calls.map(([, , options]) => JSON.stringify(options))
    expect([second === first, third === first, form.failure(button)]).toEqual([true, false, undefined])
  })
})

describe('modals', () => {
  const shown = ({ modals }: Interactions) => modals.map(({ id }) => id)

  it('show only in the tab that caused them', async () => {
    const { get, interactions } = open()
    for (const [client_id, expected] of [
      ['other', []],
      [clientId(), ['V1']],
      [undefined, ['V1']],
    ] as const) {
      get.mockResolvedValue({ ...stack(1, 'V1'), client_id })
      await interactions.loadModals()
      expect(shown(interactions)).toEqual(expected)
    }
  })

  it('ignore a late response with a lower version', async () => {
    const { get, post, interactions, form } = open()
    let respond: (stack: ModalStack) => void = () => undefined
    get.mockReturnValue(new Promise((resolve) => (respond = resolve)))
    const loading = interactions.loadModals()
    post.mockResolvedValue({ modals: stack(2, 'V1', 'V2') })
    await form.submit()
    respond(stack(1, 'V1'))
    await loading
    expect(shown(interactions)).toEqual(['V1', 'V2'])
  })

  it('keep the values of a view below the top, and discard those of a closed one', async () => {
    const { get, interactions, form } = open()
    for (const next of [stack(1, 'V1'), stack(2, 'V1', 'V2'), stack(3, 'V1'), stack(4)]) {
      expect(interactions.form('U9', { view_id: 'V1' })).toBe(form)
      get.mockResolvedValue(next)
      await interactions.loadModals()
    }
    expect(interactions.form('U9', { view_id: 'V1' })).not.toBe(form)
  })

  it('close while offline, and tell the server after the reconnect', async () => {
    const { get, post, interactions } = open()
    get.mockResolvedValue(stack(1, 'V1', 'V2', 'V3'))
    await interactions.loadModals()
    post.mockRejectedValueOnce(offline())
    await interactions.close(view('V2'))
    expect(shown(interactions)).toEqual(['V1'])
    await interactions.loadModals()
    expect(shown(interactions)).toEqual(['V1'])
    expect(post.mock.calls[1]).toEqual(post.mock.calls[0])
  })
})

it('counts a form as edited only while an input differs from its initial value', () => {
  const { form } = open()
  const blocks = [input('title', { initial_value: 'x' }), actions({ type: 'static_select', options: [option('y')] })]
  const [title, select] = show(form, { blocks })
  form.set(select, [bare('y')])
  expect(form.edited).toBe(false)
  form.set(title, [bare('changed')])
  expect(form.edited).toBe(true)
  form.set(title, [bare('x')])
  expect(form.edited).toBe(false)
})
