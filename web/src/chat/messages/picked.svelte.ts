import { spans } from '../model/spans'

/** Matches the rest of a word after a name, other than the punctuation that ends a sentence or emphasis. */
const restOfWord = /^[._-]*[\p{L}\p{M}\p{N}]/u

/**
 * Lets an editor show the display names that were picked from the suggestions, such as `@Ann Lee`. The draft has
 * usernames instead, so that it means the same wherever it is restored or sent.
 */
export class PickedNames {
  /** Pairs of a shown mention and its form in the draft, longest first. */
  #picked: (readonly [string, string])[] = []
  #latest = $state.raw({ shown: '', draft: '' })

  add(shown: string, mention: string): void {
    const others = this.#picked.filter(([other]) => other !== shown)
    this.#picked = [...others, [shown, mention] as const].sort((a, b) => b[0].length - a[0].length)
  }

  /** Returns the picked name that starts at an index of the editor's text, with its form in the draft. */
  at(shown: string, index: number): readonly [string, string] | undefined {
    return this.#picked.find(
      ([name]) => shown.startsWith(name, index) && !restOfWord.test(shown.slice(index + name.length)),
    )
  }

  /** Returns the editor's text for a draft. */
  shown(draft: string): string {
    return draft === this.#latest.draft ? this.#latest.shown : draft
  }

  /** Returns the draft for the editor's text. */
  toDraft(shown: string): string {
    let [draft, copied, at] = ['', 0, 0]
    for (const { kind, raw } of this.#picked.length > 0 ? spans(shown) : []) {
      const found = kind === 'name' && at >= copied && this.at(shown, at)
      if (found) {
        draft += shown.slice(copied, at) + found[1]
        copied = at + found[0].length
      }
      at += raw.length
    }
    this.#latest = { shown, draft: draft + shown.slice(copied) }
    return this.#latest.draft
  }
}

const byTimeline = new WeakMap<object, PickedNames>()

/** Returns the names in a conversation's draft, which outlast its composer. */
export function pickedNamesOf(timeline: object): PickedNames {
  const names = byTimeline.get(timeline) ?? new PickedNames()
  byTimeline.set(timeline, names)
  return names
}
