import { object, objects, parseRich, string } from '../model/rich'
import { plainText } from './controls'
import type { View } from './wire'

/** Converts a modal or a Home tab for display. A label is empty if the app gave none. */
export function parseView(view: View) {
  const content = object(view.content)
  const ids = objects(content.blocks).map((block) => string(block.block_id))
  return {
    title: plainText(content.title),
    submit: plainText(content.submit),
    close: plainText(content.close),
    clearOnClose: !!content.clear_on_close,
    blocks: objects(content.blocks).map((block, i) => ({
      id: JSON.stringify([ids[i], ids.indexOf(ids[i] ?? '') === i || i]),
      nodes: parseRich({ blocks: [block] }),
    })),
  }
}
