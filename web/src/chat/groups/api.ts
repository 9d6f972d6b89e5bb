import type { Page, Workspace } from '../model/types'

/** Returns a page of the IDs of a group's members. */
export async function listMembers(
  ws: Pick<Workspace, 'api'>,
  id: string,
  after?: string,
  limit = 50,
): Promise<Page<string>> {
  const path = `/api/v1/user_groups/${encodeURIComponent(id)}/members`
  const page = await ws.api.get<{ user_ids: string[]; next?: string }>(path, { after, limit })
  return { items: page.user_ids, next: page.next }
}
