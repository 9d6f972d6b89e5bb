/** Reports whether an IME is handling the key. Safari ends the composition before it reports the confirming Enter. */
export function isComposing(event: KeyboardEvent): boolean {
  return event.isComposing || event.keyCode === 229
}

const punctuation: Record<string, string> = { Comma: ',', Slash: '/' }

/**
 * Returns the lowercase key to match against shortcuts. Latin layouts such as Dvorak use the character that the key
 * produces. Other scripts use the character at the same position on a US keyboard.
 */
export function shortcutKey({ key, code, shiftKey }: KeyboardEvent): string {
  // French and Czech layouts have symbols on the digit keys. Leave + and - to the browser's zoom.
  if (/^Digit\d$/.test(code) && !shiftKey && !'+-'.includes(key)) return code.slice(-1)
  // Russian and Hebrew layouts have a period on the slash key.
  if (code === 'Slash' && key === '.') return '/'
  if (/^[\p{ASCII}\p{Script=Latin}]+$/u.test(key)) return key.toLowerCase()
  return /^Key[A-Z]$/.test(code) ? code.slice(-1).toLowerCase() : (punctuation[code] ?? key)
}

/** Reports whether a key starts or pastes text. Space does not, because it also presses buttons and scrolls. */
export function isTyping(event: KeyboardEvent): boolean {
  const command = (event.ctrlKey || event.metaKey) && !event.getModifierState('AltGraph')
  return command ? shortcutKey(event) === 'v' : event.key === 'Dead' || /^\S$/u.test(event.key)
}
