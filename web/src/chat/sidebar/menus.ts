import {
  ArrowDown,
  ArrowDownWideNarrow,
  ArrowUp,
  Bell,
  BellOff,
  Check,
  Folder,
  FolderMinus,
  FolderPlus,
  Link,
  LogOut,
  Pencil,
  Star,
  StarOff,
  Trash2,
  X,
} from 'lucide'
import { tick } from 'svelte'
import type { MenuItem } from '../../ui/MenuList.svelte'
import { toast, toastOnError } from '../../ui/toasts.svelte'
import { leaveChannel } from '../channels'
import type { Channel, Workspace } from '../model/types'
import type { Navigation } from '../navigation.svelte'
import { formatRoute } from '../route'
import { t } from '../t'
import { listSections, sectionOf } from './sections'
import { s } from './strings'

type Items = (MenuItem | 'line')[]

/** Returns the menu of a conversation's row. */
export function channelMenu(nav: Navigation, workspace: Workspace, channel: Channel): Items {
  const { id, muted } = channel
  const current = sectionOf(workspace, id)
  const added = workspace.channelNotices?.added(id)
  const starred = current?.id === 'starred'
  const keepFocus = (moving: Promise<void>) => toastOnError(moving.then(() => refocus(`[data-channel="${id}"]`)))
  const move = (label: string, icon: MenuItem['icon'], sectionId?: string) => ({
    label,
    icon,
    onselect: () => keepFocus(workspace.sections.move(id, sectionId)),
  })
  async function copyLink() {
    await navigator.clipboard.writeText(
      location.origin + formatRoute({ slug: workspace.slug, channelId: id, messageId: '' }),
    )
    toast(t.linkCopied)
  }
  return [
    {
      label: s.markRead,
      icon: Check,
      disabled: channel.unread === 0 && !added,
      onselect: () =>
        toastOnError(Promise.all([workspace.markRead(id), added && workspace.channelNotices?.dismiss([added])])),
    },
    {
      label: starred ? t.unstar : t.star,
      icon: starred ? StarOff : Star,
      onselect: () => keepFocus(workspace.sections.star(id, !starred)),
    },
    {
      label: muted ? t.unmute : t.mute,
      icon: muted ? Bell : BellOff,
      onselect: () => toastOnError(workspace.mute(id, !muted)),
    },
    { label: t.copyLink, icon: Link, onselect: () => toastOnError(copyLink()) },
    'line',
    ...workspace.sections.all.flatMap(({ id, name }) =>
      !name ? [] : id === current?.id ? move(s.removeFrom(name), FolderMinus) : move(s.moveTo(name), Folder, id),
    ),
    { label: s.moveToNew, icon: FolderPlus, onselect: () => (nav.overlay = { kind: 'section', channelId: id }) },
    'line',
    channel.direct
      ? { label: t.closeConversation, icon: X, onselect: () => toastOnError(nav.closeDirect(id)) }
      : { label: t.leaveChannel, icon: LogOut, danger: true, onselect: () => leaveChannel(nav, workspace, channel) },
  ]
}

/** Returns the menu of a section's heading. */
export function sectionMenu(nav: Navigation, workspace: Workspace, id: string): Items {
  const { sections } = workspace
  const listed = listSections(workspace)
  const at = listed.findIndex((section) => section.id === id)
  const name = listed[at]?.name
  const move = (label: string, icon: MenuItem['icon'], step: number) => {
    const position = sections.all.findIndex((section) => section.id === listed[at + step]?.id)
    const onselect = () => toastOnError(sections.change(id, { position }).then(() => refocus(`[data-section="${id}"]`)))
    return { label, icon, disabled: position < 0, onselect }
  }
  const items: Items = [
    { label: s.newSection, icon: FolderPlus, onselect: () => (nav.overlay = { kind: 'section' }) },
    move(s.moveUp, ArrowUp, -1),
    move(s.moveDown, ArrowDown, 1),
  ]
  // Direct messages are always sorted by activity.
  if (id !== 'directs') items.push(sortItem(workspace, id))
  if (!name) return items
  const confirmation = {
    title: s.deleteSection,
    text: s.confirmDelete(name),
    action: s.deleteSection,
    run: () => sections.delete(id),
  }
  return [
    ...items,
    'line',
    { label: s.renameSection, icon: Pencil, onselect: () => (nav.overlay = { kind: 'section', sectionId: id }) },
    { label: s.deleteSection, icon: Trash2, danger: true, onselect: () => nav.confirm(confirmation) },
  ]
}

function sortItem({ account, sections }: Workspace, id: string): MenuItem {
  const sorted = account.preferences.sortByActivity ?? []
  const checked = sorted.includes(id)
  const others = sorted.filter((other) => other !== id && sections.all.some((section) => section.id === other))
  const onselect = () => toastOnError(account.setPreferences({ sortByActivity: checked ? others : [...others, id] }))
  return { label: s.sortByActivity, icon: ArrowDownWideNarrow, checked, onselect }
}

/** Returns the focus to a row or heading that has lost it by moving. */
async function refocus(selector: string): Promise<void> {
  await tick()
  if (document.activeElement === document.body)
    document.querySelector<HTMLElement>(`${selector} :is(a, button)`)?.focus()
}
