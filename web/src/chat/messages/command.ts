export interface TypedCommand {
  /** In lower case, without the slash. */
  readonly name: string
  readonly text: string
}

/** Splits text that has the form of a slash command. A path such as /etc/hosts does not, nor text after a space. */
export function parseCommand(input: string): TypedCommand | undefined {
  const [, name, text = ''] = /^\/([\p{L}\p{M}\p{Nd}_-]+)(?:[\s,:]|(?=[@#])|$)(.*)/su.exec(input) ?? []
  return name ? { name: name.toLowerCase(), text: text.trim() } : undefined
}
