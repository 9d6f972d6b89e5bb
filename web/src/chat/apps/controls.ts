import { language } from '../../ui/language.svelte'
import { localizeDecimal } from '../../ui/values'
/** Converts Slack's interactive elements to controls. It accepts any JSON and never throws. */
import { lineText } from '../model/body'
import { safeHref, unescape } from '../model/mrkdwn'
import { array, object, objects, source, string, textObject } from '../model/rich'
import type { Json, RichControl, RichNode } from '../model/rich-types'
import type { Block } from '../model/types'

/** Where a menu gets its options. */
export type DataSource = 'static' | 'external' | 'users' | 'conversations' | 'channels'
export type TextFormat = 'plain' | 'number' | 'email' | 'url'

export interface Option {
  readonly value: string
  readonly text: string
  readonly group?: string
  /** The formatted text and description of a checkbox or radio button. */
  readonly body?: readonly Block[]
  readonly description?: readonly Block[]
  /** The page that an option of an overflow menu opens. */
  readonly href?: string
}

/** The question that the user must confirm before a control takes effect. An empty label stands for the default. */
export interface Confirmation {
  readonly title: string
  readonly body: readonly Block[]
  readonly confirm: string
  readonly deny: string
  readonly danger: boolean
}

type Details =
  | { kind: 'button'; text: string; style: RichControl['style']; href: string; icon: boolean; visibleTo: string[] }
  | { kind: 'overflow' | 'feedback'; options: readonly Option[] }
  | { kind: 'checkboxes' | 'radio'; options: readonly Option[] }
  | {
      kind: 'select'
      from: DataSource
      options: readonly Option[]
      multiple: boolean
      maxSelected: number
      minQuery: number
      /** The kinds of conversations to offer. All are offered if it is empty. */
      include: readonly string[]
      excludeBots: boolean
    }
  | { kind: 'date' | 'time' | 'datetime'; timeZone: string }
  | {
      kind: 'text'
      format: TextFormat
      multiline: boolean
      minLength: number
      maxLength: number
      decimal: boolean
      min: number
      max: number
      onEnter: boolean
      onInput: boolean
    }
  | { kind: 'unsupported'; type: string }

export type Control = Readonly<Details> & {
  /** Identifies the control in its message or view, also after an update. */
  readonly key: string
  /** Empty for a legacy action of an attachment. */
  readonly blockId: string
  readonly actionId: string
  readonly attachmentId?: number
  /** The accessible name. It is empty if the app gave none. */
  readonly label: string
  readonly placeholder: string
  /** Set for the element of an input block. */
  readonly input?: { readonly hint: string; readonly optional: boolean }
  /** True if using the control sends an action to the app. */
  readonly dispatches: boolean
  readonly autofocus: boolean
  readonly confirmation?: Confirmation
  readonly initial: readonly Option[]
}

export type ControlOf<K extends Control['kind']> = Control & { readonly kind: K }

/** Slack's limit for the text of an input. */
const textMax = 3000

/** Returns the text of a plain text object. */
export const plainText = (v: unknown) => unescape(source(v))
/** Returns an option that has no text of its own, such as a date or a user's ID. */
export const bare = (value: string): Option => ({ value, text: '' })

const number = (v: unknown, fallback: number) => (string(v) && Number.isFinite(Number(v)) ? Number(v) : fallback)
const firstLine = ([first]: readonly Block[]) => (first?.type === 'paragraph' ? lineText(first.content) : '')

/** Returns the controls among the nodes, in display order. `channelId` is the conversation that the user has open. */
export function findControls(nodes: readonly RichNode[], channelId = ''): Map<RichControl, Control> {
  const found = new Map<RichControl, Control>()
  const visit = (node: RichNode, attachmentId?: number) => {
    if (node.type === 'controls' || node.type === 'input') {
      node.controls.forEach((c, position) => found.set(c, parseControl(c, position, attachmentId, channelId)))
      return
    }
    const children = [...('nodes' in node ? node.nodes : []), ...('accessory' in node ? node.accessory : [])]
    for (const child of children) visit(child, node.type === 'attachment' ? node.position : attachmentId)
  }
  for (const node of nodes) visit(node)
  return found
}

function parseControl(c: RichControl, position: number, attachmentId: number | undefined, channelId: string): Control {
  const { element: e, block } = c
  const legacy = !block
  const isInput = block?.type === 'input'
  const [blockId, actionId] = legacy ? ['', String(position)] : [string(block.block_id), string(e.action_id)]
  const details = legacy && e.type === 'select' ? legacySelect(e) : parseDetails(e, c)
  const placeholder = plainText(legacy ? e.text : e.placeholder)
  const sectionText = details.kind === 'overflow' ? '' : firstLine(textObject(block?.text))
  const ownLabel = details.kind === 'button' ? string(e.accessibility_label) : placeholder || sectionText
  const initial = e.default_to_current_conversation && channelId ? [bare(channelId)] : initialValue(e)
  return {
    ...details,
    key: JSON.stringify([attachmentId, blockId, actionId, e.type]),
    blockId,
    actionId,
    attachmentId,
    label: isInput ? plainText(block.label) : ownLabel,
    placeholder,
    input: isInput ? { hint: plainText(block.hint), optional: !!block.optional } : undefined,
    // A legacy link button only opens its page.
    dispatches: isInput ? !!block.dispatch_action : !(legacy && e.url),
    autofocus: !!e.focus_on_load,
    confirmation: e.confirm ? confirmation(object(e.confirm)) : undefined,
    initial,
  }
}

const simpleKinds = new Map([
  ['overflow', 'overflow'],
  ['checkboxes', 'checkboxes'],
  ['radio_buttons', 'radio'],
] as const)
const dateKinds = new Map([
  ['datepicker', 'date'],
  ['timepicker', 'time'],
  ['datetimepicker', 'datetime'],
] as const)
const textFormats = new Map<string, TextFormat>([
  ['plain_text_input', 'plain'],
  ['rich_text_input', 'plain'],
  ['number_input', 'number'],
  ['email_text_input', 'email'],
  ['url_text_input', 'url'],
])
const sources = /^(static|external|users|conversations|channels)$/

function parseDetails(e: Json, { href, style }: RichControl): Details {
  const type = string(e.type)
  if (type === 'button' || type === 'icon_button') {
    const visibleTo = array(e.visible_to_user_ids).map(string)
    return {
      kind: 'button',
      text: plainText(e.text) || string(e.name),
      style,
      href,
      icon: type !== 'button',
      visibleTo,
    }
  }
  if (type === 'feedback_buttons') {
    const button = (b: Json) => ({ value: string(b.value), text: string(b.accessibility_label) || plainText(b.text) })
    return { kind: 'feedback', options: objects([e.positive_button, e.negative_button]).map(button) }
  }
  const simple = simpleKinds.get(type as 'overflow')
  if (simple) return { kind: simple, options: options(e) }
  const date = dateKinds.get(type as 'datepicker')
  if (date) return { kind: date, timeZone: string(e.timezone) }
  const format = textFormats.get(type)
  if (format) return text(e, format)
  const [, multiple, from = ''] = /^(multi_)?(\w+)_select$/.exec(type) ?? []
  if (sources.test(from)) return select(e, from as DataSource, !!multiple)
  return { kind: 'unsupported', type: type.slice(0, 80) }
}

function legacySelect(e: Json): Details {
  const from = string(e.data_source)
  if (from === 'external') return { kind: 'unsupported', type: 'external select' }
  return select(e, sources.test(from) ? (from as DataSource) : 'static', false)
}

function select(e: Json, from: DataSource, multiple: boolean): Details {
  return {
    kind: 'select',
    from,
    options: options(e),
    multiple,
    maxSelected: number(e.max_selected_items, Infinity) || Infinity,
    minQuery: from === 'external' ? number(e.min_query_length, 3) : 0,
    include: from === 'channels' ? ['public'] : array(object(e.filter).include).map(string),
    excludeBots: !!object(e.filter).exclude_bot_users,
  }
}

function text(e: Json, format: TextFormat): Details {
  const triggers = array(object(e.dispatch_action_config).trigger_actions_on)
  return {
    kind: 'text',
    format,
    multiline: !!e.multiline || e.type === 'rich_text_input',
    minLength: number(e.min_length, 0),
    maxLength: number(e.max_length, 0) || textMax,
    decimal: !!e.is_decimal_allowed,
    min: number(e.min_value, -Infinity),
    max: number(e.max_value, Infinity),
    onEnter: triggers.length === 0 || triggers.includes('on_enter_pressed'),
    onInput: triggers.includes('on_character_entered'),
  }
}

function options(e: Json): Option[] {
  const grouped = objects(e.option_groups).flatMap((g) =>
    objects(g.options).map((o) => ({ ...option(o), group: plainText(g.label ?? g.text) })),
  )
  return [...objects(e.options).map(option), ...grouped]
}

function option(o: Json): Option {
  return {
    value: string(o.value),
    text: plainText(o.text),
    body: textObject(o.text),
    description: textObject(o.description),
    href: safeHref(string(o.url)),
  }
}

function initialValue(e: Json): Option[] {
  // The server compares a button's value with its own, to detect a click on an outdated button.
  if (e.type === 'button' || e.type === 'icon_button') return string(e.value) ? [bare(string(e.value))] : []
  if (e.type === 'number_input' && string(e.initial_value))
    return [bare(localizeDecimal(string(e.initial_value), language.tag))]
  const chosen = e.initial_option ? [e.initial_option] : array(e.initial_options ?? e.selected_options)
  if (chosen.length > 0) return objects(chosen).map(option)
  const values = [
    e.type === 'rich_text_input' ? richTextSource(object(e.initial_value)) : e.initial_value,
    ...['date', 'time', 'date_time', 'user', 'users', 'conversation', 'conversations', 'channel', 'channels'].flatMap(
      (name) => e[`initial_${name}`],
    ),
  ]
  return values.map(string).filter(Boolean).map(bare)
}

/**
 * Returns the text of a rich text block, with its references and URLs but without its formatting. The server derives
 * the same text in slack/blockkit, to detect an unchanged value and to restore the references of an edited one.
 */
function richTextSource(e: Json): string {
  switch (e.type) {
    case 'user':
      return `<@${string(e.user_id)}>`
    case 'channel':
      return `<#${string(e.channel_id)}>`
    case 'usergroup':
      return `<!subteam^${string(e.usergroup_id)}>`
    case 'broadcast':
      return `<!${string(e.range)}>`
    case 'date':
      return `<!date^${string(e.timestamp)}>`
    case 'emoji':
      return `:${string(e.name)}:`
    case 'link':
      return string(e.text) ? `[${string(e.text)}](${string(e.url)})` : `<${string(e.url)}>`
  }
  const separator = e.type === 'rich_text' || e.type === 'rich_text_list' ? '\n' : ''
  return objects(e.elements).map(richTextSource).join(separator) || string(e.text) || string(e.url) || string(e.value)
}

function confirmation(c: Json): Confirmation {
  return {
    title: plainText(c.title),
    body: textObject(c.text),
    confirm: plainText(c.confirm ?? c.ok_text),
    deny: plainText(c.deny ?? c.dismiss_text),
    danger: c.style === 'danger',
  }
}

/** Reports whether a control keeps a value, as opposed to a button. */
export function hasValue({ kind }: Control): boolean {
  return kind !== 'button' && kind !== 'overflow' && kind !== 'feedback' && kind !== 'unsupported'
}
