import { Zap } from 'lucide'
import type { MenuItem } from '../../ui/Menu.svelte'
import { toast, toastOnError } from '../../ui/toasts.svelte'
import type { AppShortcut, AppSummary } from '../model/app-types'
import { fold } from '../model/spans'
import type { Message, Workspace } from '../model/types'
import { interactionsOf } from './interactions.svelte'
import { s } from './strings'
import { messageContainer, type ControlContainer } from './wire'

/** A shortcut that takes longer shows that it is waiting. */
const slowMs = 700

/** Returns the global shortcuts whose name, or whose app's name, contains the query. */
export function findShortcuts(workspace: Workspace, query: string): MenuItem[] {
  const all = menuItems(workspace, 'global', {})
  return all.filter(({ label }) => fold(label).includes(fold(query)))
}

export function messageShortcuts(workspace: Workspace | undefined, message: Message): MenuItem[] {
  return workspace && !message.deleted ? menuItems(workspace, 'message', messageContainer(message)) : []
}

function menuItems(workspace: Workspace, type: AppShortcut['type'], container: ControlContainer): MenuItem[] {
  return (workspace.apps?.list ?? []).flatMap((app) =>
    (app.shortcuts ?? [])
      .filter((shortcut) => shortcut.type === type)
      .map((shortcut) => ({
        label: `${shortcut.name} (${app.name})`,
        icon: Zap,
        onselect: () => runShortcut(workspace, app, shortcut, container),
      })),
  )
}

export function runShortcut(workspace: Workspace, app: AppSummary, shortcut: AppShortcut, from?: ControlContainer) {
  const type = shortcut.type === 'global' ? 'shortcut' : 'message_action'
  const slow = setTimeout(() => toast(s.waitingFor(app.name)), slowMs)
  const sent = interactionsOf(workspace).send(app.id, { type, callback_id: shortcut.callback_id, ...from })
  toastOnError(sent.finally(() => clearTimeout(slow)))
}
