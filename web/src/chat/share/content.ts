export interface SharedContent {
  readonly text: string
  readonly files: readonly File[]
}

/** Reads the fields that manifest.webmanifest names. Returns undefined if all are empty. */
export function contentOf(form: FormData): SharedContent | undefined {
  const values = ['title', 'text', 'url'].map((name) => form.get(name)).filter((value) => typeof value === 'string')
  const parts = [...new Set(values.map((value) => value.replaceAll('\r\n', '\n').trim()))]
  // Many apps repeat the title or the URL in the text.
  const text = parts.filter((part) => !parts.some((other) => other !== part && other.includes(part))).join('\n')
  const files = form.getAll('files').filter((value): value is File => typeof value !== 'string' && value.size > 0)
  return text || files.length > 0 ? { text, files } : undefined
}
