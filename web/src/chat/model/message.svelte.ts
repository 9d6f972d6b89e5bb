import { parseBody, mentionsUser } from './body'
import type { UserModel, UserCache } from './users.svelte'
import type { Block, Message, MessageState } from './types'
import type { Posted, WireMessage } from './wire'

/** The workspace state that a message depends on. */
export interface MessageContext {
  readonly userCache: UserCache
  readonly me: UserModel
  /** Returns how many of a thread's replies were read in this browser. */
  repliesRead(rootId: string, count: number): number
}

export class MessageModel implements Message {
  readonly key: string
  readonly channelId: string
  readonly author: UserModel
  readonly mine: boolean
  readonly text: string
  readonly threadRoot: string
  readonly imported: boolean
  id = $state('')
  time = $state(0)
  state = $state<MessageState>('sent')
  problem = $state<string>()
  replyCount = $state(0)
  newReplies = $state(0)
  lastReply = $state(0)
  /** The sequence number in the channel or thread, or 0 until the server acknowledges the message. */
  seq = 0
  retry = (): void => undefined
  discard = (): void => undefined
  #body?: Block[]
  #mentions?: boolean

  constructor(
    readonly context: MessageContext,
    m: WireMessage,
  ) {
    this.mine = m.user_id === context.me.id
    this.key = (this.mine && m.client_msg_id) || m.message_id
    this.channelId = m.channel_id
    this.author = context.userCache.get(m.user_id)
    this.text = m.text
    this.threadRoot = m.thread_root ?? ''
    this.imported = m.imported ?? false
    this.update(m)
  }

  get body(): readonly Block[] {
    return (this.#body ??= parseBody(this.text, this.context.userCache.resolveUser))
  }

  get mentionsMe(): boolean {
    return (this.#mentions ??=
      !this.mine && !this.imported && mentionsUser(this.text, this.context.me.id, this.context.userCache.resolveUser))
  }

  /** Applies the server's version of the message. */
  update(m: WireMessage): void {
    this.id = m.message_id
    this.seq = m.seq
    this.time = Date.parse(m.ts)
    this.replied(m.reply_count, m.last_reply_ts ? Date.parse(m.last_reply_ts) : 0)
    if (m.message_id) this.state = 'sent'
  }

  /** Updates the reply count and time. They only increase, so a stale response cannot remove replies. */
  replied(count: number, time: number): void {
    if (count > this.replyCount) this.replyCount = count
    if (time > this.lastReply) this.lastReply = time
    if (this.replyCount > 0)
      this.newReplies = Math.max(0, this.replyCount - this.context.repliesRead(this.id, this.replyCount))
  }

  acked(p: Posted): void {
    this.id = p.message_id
    this.seq = p.seq
    this.time = Date.parse(p.ts)
    this.state = 'sent'
    this.problem = undefined
  }
}
