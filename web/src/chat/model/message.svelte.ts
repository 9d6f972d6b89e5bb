import { bodyOf, calls } from './body'
import type { PersonModel, People } from './people.svelte'
import type { Block, Message, MessageState } from './types'
import type { Posted, WireMessage } from './wire'

/** The workspace state that a message depends on. */
export interface Home {
  readonly everybody: People
  readonly me: PersonModel
  /** Returns how many of a thread's replies were read in this browser. */
  repliesRead(rootId: string, count: number): number
}

export class MessageModel implements Message {
  readonly key: string
  readonly channelId: string
  readonly author: PersonModel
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
    readonly home: Home,
    m: WireMessage,
  ) {
    this.mine = m.user_id === home.me.id
    this.key = (this.mine && m.client_msg_id) || m.message_id
    this.channelId = m.channel_id
    this.author = home.everybody.get(m.user_id)
    this.text = m.text
    this.threadRoot = m.thread_root ?? ''
    this.imported = m.imported ?? false
    this.update(m)
  }

  get body(): readonly Block[] {
    return (this.#body ??= bodyOf(this.text, this.home.everybody.nameOf))
  }

  get mentionsMe(): boolean {
    return (this.#mentions ??=
      !this.mine && !this.imported && calls(this.text, this.home.me.id, this.home.everybody.nameOf))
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
      this.newReplies = Math.max(0, this.replyCount - this.home.repliesRead(this.id, this.replyCount))
  }

  acked(p: Posted): void {
    this.id = p.message_id
    this.seq = p.seq
    this.time = Date.parse(p.ts)
    this.state = 'sent'
    this.problem = undefined
  }
}
