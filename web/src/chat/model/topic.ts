import { parseBody, toPlainText } from './body'
import type { Inline } from './types'

/** Parses a channel's topic as one line of message text. */
export function parseTopic(topic: string): Inline[] {
  // The prefix keeps the line from starting a quotation or a list.
  const prefix = '. '
  const [first, ...rest] = parseBody(prefix + topic.replace(/\s+/g, ' ')).flatMap((block): readonly Inline[] =>
    block.type === 'paragraph' ? block.content : [{ type: 'code', text: toPlainText([block], () => '') }],
  )
  return first?.type === 'text' ? [{ type: 'text', text: first.text.slice(prefix.length) }, ...rest] : rest
}
