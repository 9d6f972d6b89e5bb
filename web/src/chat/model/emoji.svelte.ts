import { fold } from './spans'
import type { Emoji, EmojiTable } from './types'

interface Entry extends Emoji {
  names: string[]
  words: string
  group: number
  skins: { unicode: string }[]
}

const groupNames = ['Smileys', 'People', '', 'Nature', 'Food', 'Travel', 'Activities', 'Objects', 'Symbols', 'Flags']

/** Looks up emoji by their Slack shortcodes. The table is a separate bundle that loads on first use. */
export class EmojiModel implements EmojiTable {
  #all = $state.raw<readonly Entry[]>([])
  #byName = $derived(new Map(this.#all.flatMap((e) => e.names.map((n): [string, Entry] => [n, e]))))
  #groups = $derived(
    groupNames
      .map((name, group) => ({ name, emoji: this.#all.filter((e) => e.group === group) }))
      .filter((g) => g.name && g.emoji.length > 0),
  )
  #loading?: Promise<void>

  get groups() {
    void this.load()
    return this.#groups
  }

  load(): Promise<void> {
    this.#loading ??= this.#load().catch(() => {
      this.#loading = undefined // retry on the next lookup
    })
    return this.#loading
  }

  async #load(): Promise<void> {
    const [{ default: data }, { default: names }] = await Promise.all([
      import('emojibase-data/en/compact.json'),
      import('emojibase-data/en/shortcodes/iamcal.json'),
    ])
    const codes = names as Record<string, string | string[]>
    this.#all = data
      .filter((e) => e.group !== undefined && codes[e.hexcode])
      .sort((a, b) => (a.order ?? 0) - (b.order ?? 0))
      .map((e) => {
        const own = [codes[e.hexcode] ?? []].flat()
        const words = fold([...own, e.label, ...(e.tags ?? [])].join(' '))
        return { name: own[0] ?? '', symbol: e.unicode, names: own, words, group: e.group ?? 0, skins: e.skins ?? [] }
      })
  }

  symbol(name: string): string {
    void this.load()
    const [base = '', tone] = name.split('::skin-tone-')
    const entry = this.#byName.get(base)
    return (tone ? entry?.skins.find((s) => toneOf(s.unicode) === tone)?.unicode : entry?.symbol) ?? ''
  }

  find(query: string, limit = 30): readonly Emoji[] {
    void this.load()
    const want = fold(query.replace(/:/g, '').trim())
    const rank = (e: Entry) => {
      if (e.names.includes(want)) return 0
      if (e.names.some((n) => n.startsWith(want))) return 1
      return e.words.includes(` ${want}`) ? 2 : e.words.includes(want) ? 3 : 4
    }
    return this.#all
      .map((e) => ({ e, rank: rank(e) }))
      .filter((x) => x.rank < 4)
      .sort((a, b) => a.rank - b.rank)
      .slice(0, limit)
      .map((x) => x.e)
  }
}

/** Returns an emoji's skin tones as Slack numbers them: `2` to `6`, or a pair such as `2-5`. */
function toneOf(symbol: string): string {
  const modifiers = new Set(symbol.match(/\p{Emoji_Modifier}/gu))
  return [...modifiers].map((m) => (m.codePointAt(0) ?? 0) - 0x1f3fb + 2).join('-')
}

/** The table that all workspaces share. */
export const standardEmoji = new EmojiModel()
