import { createLowlight } from 'lowlight'
import { loadGrammar } from './grammars'
import type { Token } from './tokens'

export interface Request {
  readonly code: string
  readonly language: string
}

const lowlight = createLowlight()
type Node = ReturnType<typeof lowlight.highlight>['children'][number]

/** The scopes of highlight.js for each kind of token. Any other scope has the color of the one around it. */
const scopes: [Token['kind'], string][] = [
  ['keyword', 'keyword doctag name selector-tag template-tag meta'],
  ['string', 'string regexp code link'],
  ['literal', 'number literal symbol bullet attr attribute variable template-variable'],
  ['name', 'title section type built_in selector-class selector-id selector-pseudo'],
  ['comment', 'comment quote'],
  ['added', 'addition'],
  ['removed', 'deletion'],
  [undefined, 'subst'],
]
const kinds = new Map(scopes.flatMap(([kind, names]) => names.split(' ').map((name) => [`hljs-${name}`, kind])))

/** Splits code into tokens whose texts concatenate to the code. It returns undefined for an unknown language. */
export async function tokenize({ code, language }: Request): Promise<Token[] | undefined> {
  if (!lowlight.listLanguages().includes(language)) {
    const grammar = await loadGrammar(language)
    if (!grammar) return undefined
    lowlight.register(language, grammar)
  }
  const tokens = lowlight.highlight(language, code).children.flatMap((node) => flatten(node, undefined))
  return tokens.map((token) => token.text).join('') === code ? tokens : undefined
}

function flatten(node: Node, outer: Token['kind']): Token[] {
  if (node.type === 'text') return [{ text: node.value, kind: outer }]
  if (node.type !== 'element') return []
  const [scope = ''] = node.properties.className as string[]
  return node.children.flatMap((child) => flatten(child, kinds.has(scope) ? kinds.get(scope) : outer))
}
