/** Splits text that has the form of a slash command. A path such as /etc/hosts does not, nor text after a space. */
export function parseCommand(input: string): { name: string; text: string } | undefined {
  const [, name, text = ''] = /^\/([\p{L}\p{M}\p{Nd}_-]{1,32})(?:\s(.*))?$/su.exec(input) ?? []
  return name ? { name, text: text.trim() } : undefined
}
