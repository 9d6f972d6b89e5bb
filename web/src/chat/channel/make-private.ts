import { toast } from '../../ui/toasts.svelte'
import type { Workspace } from '../model/types'
import type { Navigation } from '../navigation.svelte'
import { t } from '../t'
import { c } from './strings'

/** Makes a public channel private after the admin has confirmed it, and then calls `ondone`. */
export function makePrivate(
  nav: Navigation,
  { api }: Workspace,
  { id, name }: { id: string; name: string },
  ondone: () => void,
): void {
  async function run() {
    await api.post(`/api/v1/admin/channels/${encodeURIComponent(id)}/make_private`)
    toast(c.madePrivate(name))
    ondone()
  }
  nav.confirm({ title: t.makePrivate, text: c.confirmMakePrivate(name), action: t.makePrivate, run })
}
