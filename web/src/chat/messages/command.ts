export interface TypedCommand {
  /** In lower case, without the slash. */
  readonly name: string
  readonly text: string
}

/** Splits text that has the form of a slash command. A path such as /etc/hosts does not, nor text after a space. */
export function parseCommand(input: string): TypedCommand | undefined {
  const [, name, text = ''] = /^[/／]([\p{L}\p{M}\p{Nd}_-]+)(?:[\s,:，：、]|(?=[@#＠＃])|$)(.*)/su.exec(input) ?? []
  // An input method types full-width characters.
  return name
    ? { name: name.replace(/[０-ｚ]/g, (c) => c.normalize('NFKC')).toLowerCase(), text: text.trim() }
    : undefined
}

/** Returns the emoji's name or character if the input is a reaction to the latest message, such as `+:tada:`. */
export function parseReaction(input: string): string | undefined {
  const [, name, symbol] = /^\+(?::([\w+\-]+(?:::skin-tone-\d)?):|(\p{RGI_Emoji})\ufe0f?)\s*$/v.exec(input) ?? []
  return name ?? symbol
}
