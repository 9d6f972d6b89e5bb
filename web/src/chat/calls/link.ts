import { isAddress } from '../model/spans'
import type { Rich } from '../model/types'

/** Returns the link of a message that the command /call has posted, or undefined for any other message. */
export function callLink({ blocks, attachments }: Rich): URL | undefined {
  if (blocks?.length !== 1 || attachments?.length) return undefined
  const block = blocks[0] as { block_id?: unknown; accessory?: { url?: unknown } } | null
  const url = block?.block_id === 'parley_call' && block.accessory?.url
  return typeof url === 'string' && isAddress(url) && URL.canParse(url) ? new URL(url) : undefined
}
