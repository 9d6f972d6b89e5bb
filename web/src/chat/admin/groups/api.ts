import type { UserGroup, Workspace } from '../../model/types'

const path = '/api/v1/admin/user_groups'

export interface GroupChange extends Pick<UserGroup, 'handle' | 'name' | 'description' | 'slack_id'> {
  readonly add_user_ids: readonly string[]
  readonly remove_user_ids: readonly string[]
}

/** Changes a group, or creates one if `id` is undefined. */
export function putGroup(ws: Workspace, id: string | undefined, body: GroupChange): Promise<UserGroup> {
  return id ? ws.api.call('PATCH', `${path}/${id}`, { body }) : ws.api.post(path, body, { idempotent: false })
}

export function deleteGroup(ws: Workspace, id: string): Promise<void> {
  return ws.api.call('DELETE', `${path}/${id}`)
}
