/** Converts Slack's blocks and attachments to nodes for display. It accepts any JSON and never throws. */
import { markdown } from './markdown'
import { formatDate, link, literal, mrkdwn, plain, safeHref, unescape } from './mrkdwn'
import { panelStates, type Json, type RichControl, type RichNode } from './rich-types'
import type { Block, Inline, Rich } from './types'

export const object = (v: unknown): Json => (v && typeof v === 'object' ? (v as Json) : {})
export const array = (v: unknown): unknown[] => (Array.isArray(v) ? v : [])
export const objects = (v: unknown) => array(v).map(object)
export const string = (v: unknown) => (v === null || v === undefined || typeof v === 'object' ? '' : String(v))
/** Returns the source of a text object or a bare string. */
export const source = (v: unknown) => string(v) || string(object(v).text)

const paragraph = (content: readonly Inline[]): Block[] => (content.length ? [{ type: 'paragraph', content }] : [])
const bold = (content: Inline[]): Inline[] => (content.length ? [{ type: 'bold', content }] : [])
const textNode = (body: readonly Block[]): RichNode[] => (body.length ? [{ type: 'text', body }] : [])
const formatted = (s: string, linkNames?: boolean) => (s.trim() ? mrkdwn(s.trimEnd(), linkNames) : [])

export function parseRich(rich: Rich): RichNode[] {
  const blocks = objects(rich.blocks)
  const text = rich.text ?? ''
  // With blocks, Slack uses the text only for notifications.
  const top = blocks.length
    ? blocks.flatMap(block)
    : textNode(rich.literal ? paragraph(literal(text)) : formatted(text, rich.link_names))
  return [...top, ...objects(rich.attachments).flatMap((a, i) => attachment(a, i + 1, rich.link_names))]
}

export function textObject(v: unknown): Block[] {
  const { type, verbatim } = object(v)
  return type === 'plain_text' ? paragraph(plain(unescape(source(v)))) : formatted(source(v), !verbatim)
}

function block(b: Json): RichNode[] {
  switch (b.type) {
    case 'section':
      return section(b)
    case 'header':
      return [{ type: 'header', body: paragraph(plain(unescape(source(b.text)))) }]
    case 'context':
      return context(b)
    case 'divider':
      return [{ type: 'divider' }]
    case 'image':
      return [...textNode(textObject(b.title)), b.image_url ? image(b.image_url, b.alt_text) : uploadedImage(b)]
    case 'actions':
    case 'context_actions':
      return controls(objects(b.elements), b)
    case 'input':
      return [input(b)]
    case 'rich_text':
      return objects(b.elements).flatMap(richText)
    case 'markdown':
      return markdown(source(b.text))
    case 'table':
      return [table(b)]
    case 'alert':
      return panel(textNode(textObject(b.text)), true, b.level)
    case 'card':
      return card(b)
    case 'carousel':
      return objects(b.elements).flatMap(block)
    case 'container':
      return panel([...heading(b), ...objects(b.child_blocks).flatMap(block)], true)
    case 'video':
      return video(b)
    case 'plan':
      return plan(b)
    case 'task_card':
      return task(b)
    default:
      return unknown(b)
  }
}

function section(b: Json): RichNode[] {
  const fields = array(b.fields).map((f) => ({ title: [], body: textObject(f), short: true }))
  const nodes = textNode(textObject(b.text))
  if (fields.length) nodes.push({ type: 'fields', fields })
  if (!b.accessory) return nodes
  const element = object(b.accessory)
  return [{ type: 'section', nodes, accessory: element.type === 'image' ? block(element) : controls([element], b) }]
}

function context(b: Json): RichNode[] {
  const elements = objects(b.elements)
  const items = elements.map((e) =>
    e.type === 'image' ? paragraph(link(string(e.image_url), string(e.alt_text))) : textObject(e),
  )
  const others = elements.filter((e) => e.type !== 'image' && !source(e))
  return [{ type: 'context', items }, ...others.flatMap(unknown)]
}

const image = (address: unknown, label: unknown): RichNode => ({
  type: 'image',
  label: string(label),
  href: safeHref(string(address)),
})

function uploadedImage(b: Json): RichNode {
  const { id, url } = object(b.slack_file)
  const fileId = /(?:^|\/files\/)(F[0-9A-Z]{26})(?:$|\/)/.exec(string(id ?? url))?.[1]
  return fileId ? { type: 'image', label: string(b.alt_text), href: '', fileId } : image(url, b.alt_text)
}

function panel(nodes: RichNode[], framed: boolean, state?: unknown): RichNode[] {
  return [{ type: 'panel', framed, state: panelStates.find((known) => known === state), nodes }]
}

const strong = (body: Block[]) =>
  textNode(body.map((b) => (b.type === 'paragraph' ? { ...b, content: bold([...b.content]) } : b)))

function note(...items: Block[][]): RichNode[] {
  const shown = items.filter((item) => item.length)
  return shown.length ? [{ type: 'context', items: shown }] : []
}

const heading = (b: Json) => [...strong(textObject(b.title)), ...note(textObject(b.subtitle))]

function card(b: Json): RichNode[] {
  const hero = b.hero_image ? block({ ...object(b.hero_image), type: 'image' }) : []
  const text = [...heading(b), ...textNode(textObject(b.body))]
  return panel([...hero, ...text, ...controls(objects(b.actions), b)], true)
}

/** Returns a link to a video with its thumbnail. The player is another site's page, so it is not embedded. */
function video(b: Json): RichNode[] {
  const title = strong(paragraph(link(string(b.title_url ?? b.video_url), unescape(source(b.title)))))
  const credits = note(...[b.provider_name, b.author_name].map((name) => paragraph(plain(string(name)))))
  const thumbnail = b.thumbnail_url ? [image(b.thumbnail_url, b.alt_text)] : []
  return panel([...credits, ...title, ...textNode(textObject(b.description)), ...thumbnail], true)
}

function plan(b: Json): RichNode[] {
  const title = strong(paragraph(plain(source(b.title))))
  const tasks = objects(b.tasks).flatMap(task)
  // The tasks of a streamed plan follow it as blocks.
  return tasks.length ? panel([...title, ...tasks], true) : title
}

function task(b: Json): RichNode[] {
  const [details = [], output = []] = [b.details, b.output].map((part) => objects(object(part).elements))
  const sources = objects(b.sources).map((e) => paragraph(link(string(e.url), string(e.text))))
  const title = textNode(paragraph(plain(source(b.title))))
  return panel(
    [...title, ...note(details.flatMap(richBody)), ...output.flatMap(richText), ...note(...sources)],
    false,
    b.status,
  )
}

function control(e: Json, block?: Json): RichControl {
  const options = objects(e.options ?? [e.positive_button, e.negative_button].filter(Boolean)).map((o) =>
    source(o.text),
  )
  const chosen = object(e.initial_option).text ?? e.initial_date ?? e.initial_time ?? e.initial_value
  const label = source(e.text) || source(chosen) || source(e.placeholder) || options.join(' / ')
  return {
    label: plain(unescape(label || string(e.name) || string(e.type).replaceAll('_', ' '))),
    href: safeHref(string(e.url)),
    style: e.style === 'primary' || e.style === 'danger' ? e.style : 'normal',
    element: e,
    block,
  }
}

function controls(elements: Json[], block?: Json): RichNode[] {
  return elements.length ? [{ type: 'controls', controls: elements.map((e) => control(e, block)) }] : []
}

function input(b: Json): RichNode {
  const row = { type: 'controls', controls: [control(object(b.element), b)] } as const
  return { ...row, type: 'input', nodes: [...textNode(textObject(b.label)), row, ...textNode(textObject(b.hint))] }
}

function table(b: Json): RichNode {
  const cell = (c: Json): Block[] =>
    c.type === 'rich_text' ? objects(c.elements).flatMap(richBody) : paragraph(plain(source(c.text) || string(c.value)))
  const align = objects(b.column_settings).map((c) =>
    c.align === 'right' ? 'end' : c.align === 'center' ? 'center' : '',
  )
  return { type: 'table', rows: array(b.rows).map((row) => objects(row).map(cell)), align }
}

/** Returns whatever text and addresses a block of an unknown type has, and a notice. */
function unknown(b: Json): RichNode[] {
  const found = (v: unknown, key: string): Block[] => {
    if (Array.isArray(v)) return v.flatMap((item) => found(item, key))
    if (typeof v === 'string' && /(?:^|_)url$/.test(key)) return paragraph(link(v, ''))
    if (typeof v === 'string') return /^(?:(?:alt_)?text|title|description|label)$/.test(key) ? formatted(v) : []
    return Object.entries(object(v)).flatMap(([name, child]) => found(child, name))
  }
  return [...textNode(found(b, '')), { type: 'unsupported', name: string(b.type).slice(0, 80) }]
}

function richText(e: Json): RichNode[] {
  if (e.type !== 'rich_text_list') return string(e.type).startsWith('rich_text_') ? textNode(richBody(e)) : unknown(e)
  const start = e.style === 'ordered' ? (Number(e.offset) || 0) + 1 : undefined
  return [{ type: 'list', items: objects(e.elements).map(richBody), indent: Number(e.indent) || 0, start }]
}

function richBody(e: Json): Block[] {
  const elements = objects(e.elements)
  if (e.type === 'rich_text_list') return elements.flatMap(richBody)
  if (e.type === 'rich_text_preformatted')
    return [{ type: 'code', text: elements.map((i) => string(i.text) || string(i.url)).join('') }]
  const body = paragraph(elements.flatMap((i) => styled(richInline(i), object(i.style))))
  return e.type === 'rich_text_quote' ? [{ type: 'quote', content: body }] : body
}

function styled(content: Inline[], style: Json): Inline[] {
  if (style.code) content = content.map((i) => (i.type === 'text' ? { type: 'code', text: i.text } : i))
  if (style.strike) content = [{ type: 'struck', content }]
  if (style.italic) content = [{ type: 'italic', content }]
  return style.bold ? bold(content) : content
}

function richInline(e: Json): Inline[] {
  const text = (s: string): Inline[] => [{ type: 'text', text: s }]
  switch (e.type) {
    case 'text':
      return text(string(e.text))
    case 'link':
      return link(string(e.url), string(e.text))
    case 'emoji':
      return [{ type: 'emoji', name: string(e.name) }]
    case 'user':
      return literal(`<@${string(e.user_id)}>`)
    case 'channel':
      return literal(`<#${string(e.channel_id)}>`)
    case 'broadcast':
      return literal(`<!${string(e.range)}>`)
    case 'usergroup':
      return literal(`<!subteam^${string(e.usergroup_id)}|${string(e.label)}>`)
    case 'date':
      return link(string(e.url), formatDate(e.timestamp, string(e.format)) || string(e.fallback))
    default:
      return link(string(e.url), source(e.text) || string(e.value) || `[${string(e.type)}]`)
  }
}

const namedColors = new Map([
  ['good', '#2eb886'],
  ['warning', '#daa038'],
  ['danger', '#d63232'],
])

/** Returns a CSS color, or '' for the default. */
function color(value: string): string {
  const hex = /^#?([0-9a-f]{3}|[0-9a-f]{6})$/i.exec(value.trim())?.[1]
  return hex ? `#${hex}` : (namedColors.get(value.trim().toLowerCase()) ?? '')
}

function attachment(a: Json, position: number, linkNames?: boolean): RichNode[] {
  const text = (v: unknown) => formatted(string(v), linkNames)
  const linked = (label: unknown, address: unknown) =>
    string(address) && string(label) ? link(string(address), unescape(string(label))) : literal(string(label))
  const fields = objects(a.fields).map((f) => ({
    title: literal(string(f.title)),
    body: text(f.value),
    short: f.short === true || f.short === 'true',
  }))
  const author = paragraph(bold(linked(a.author_name, a.author_link)))
  const nodes: RichNode[] = [
    ...textNode(paragraph(bold(linked(a.title || a.title_link, a.title_link)))),
    ...textNode(text(a.text)),
    ...(fields.length ? [{ type: 'fields', fields } as const] : []),
    ...objects(a.blocks).flatMap(block),
  ]
  const pretext = text(a.pretext)
  if (nodes.length + pretext.length === 0) nodes.push(...textNode(text(a.fallback)))
  if (author.length) nodes.unshift({ type: 'context', items: [author] })
  nodes.push(...[a.image_url, a.thumb_url].filter(Boolean).map((address) => image(address, '')))
  nodes.push(...controls(objects(a.actions)))
  const time = Number(a.ts) ? formatDate(a.ts, '{date_short} {time}') : ''
  const footer = [text(a.footer), paragraph(plain(time))].filter((item) => item.length)
  if (footer.length) nodes.push({ type: 'context', items: footer })
  return [
    ...textNode(pretext),
    ...(nodes.length ? [{ type: 'attachment', position, color: color(string(a.color)), nodes } as const] : []),
  ]
}
