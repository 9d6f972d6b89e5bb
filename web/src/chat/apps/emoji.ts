import { lineText } from '../model/body'
import { plain } from '../model/mrkdwn'
import type { App } from '../model/types'

/** Replaces the shortcodes of standard emoji, for places that can hold only text, such as a title or an option. */
export function withEmoji(app: App, text: string): string {
  return plain(text)
    .map((part) => (part.type === 'emoji' && app.emoji.symbol(part.name)) || lineText([part]))
    .join('')
}
