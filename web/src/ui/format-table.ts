/**
 * Maps the format of an English text to its translation. In a format, `%s` stands for any text, `%q` for a quoted one,
 * `%n` for a name without spaces and `%d` for a number. A translation inserts the first of them unchanged with `{1}`,
 * or translated with `{1:translate}`. A translation of null leaves the text as it is.
 */
export type Table = Readonly<Record<string, string | null>>

interface Pattern {
  readonly literals: readonly string[]
  readonly verbs: readonly string[]
  readonly translation: string | null
}

const maxNesting = 4
const values: Record<string, RegExp | undefined> = { '%d': /^-?\d+$/, '%n': /^\S+$/ }
const compiled = new WeakMap<Table, readonly Pattern[]>()

/** Returns the translation of a text by the most specific format that matches it, if there is one. */
export function lookUp(table: Table, text: string, depth = 0): string | undefined {
  if (depth > maxNesting) return undefined
  for (const pattern of patternsOf(table)) {
    const args = match(pattern, text)
    if (!args) continue
    const filled = pattern.translation?.replace(/\{(\d)(:translate)?\}/g, (_, n: string, nested?: string) => {
      const arg = args[Number(n) - 1] ?? ''
      return (nested && lookUp(table, arg, depth + 1)) || arg
    })
    return filled ?? text
  }
  return undefined
}

function patternsOf(table: Table): readonly Pattern[] {
  let patterns = compiled.get(table)
  if (!patterns) {
    patterns = Object.entries(table)
      .map(([format, translation]) => ({
        literals: format.replaceAll('%q', '"%s"').split(/%[sdn]/),
        verbs: format.match(/%[sdnq]/g) ?? [],
        translation,
      }))
      .sort((a, b) => b.literals.join('').length - a.literals.join('').length)
    compiled.set(table, patterns)
  }
  return patterns
}

/** Returns the variable parts of a text. Unlike a regular expression, it cannot backtrack on a user's input. */
function match({ literals: [first = '', ...others], verbs }: Pattern, text: string): string[] | undefined {
  if (!text.startsWith(first)) return undefined
  const args: string[] = []
  let rest = text.slice(first.length)
  for (const [i, literal] of others.entries()) {
    const end = i < others.length - 1 ? rest.indexOf(literal) : rest.lastIndexOf(literal)
    if (end < 0 || values[verbs[i] ?? '']?.test(rest.slice(0, end)) === false) return undefined
    args.push(rest.slice(0, end))
    rest = rest.slice(end + literal.length)
  }
  return rest === '' ? args : undefined
}
