import type { Command, Workspace } from '../model/types'
import { s } from './strings'

/** Returns a command's syntax and description, for a built-in command in the user's language. */
export function describe({ name, builtin, usage_hint, description }: Command): { syntax: string; about?: string } {
  const [usage = '', about] = (builtin && s.commands[name]) || [usage_hint, description]
  return { syntax: `/${name} ${usage}`.trim(), about }
}

export async function findCommand(workspace: Workspace, name: string, cachedOnly = false) {
  return (await workspace.commands?.find(name, cachedOnly))?.find((command) => command.name === name)
}

export async function suggestCommands(workspace: Workspace, prefix: string, cachedOnly: boolean) {
  const commands = (await workspace.commands?.find(prefix, cachedOnly)) ?? []
  return commands.map((command) => {
    const { syntax, about } = describe(command)
    return { id: command.name, insert: `/${command.name} `, label: syntax, about }
  })
}
