import { expect, test } from 'vitest'
import { language } from '../../../ui/language.svelte'
import { detailOf, sentence } from './sentence'

const entry = (action: string, detail: string, target = '') => ({
  id: 1,
  ts: '',
  actor_name: 'ann',
  action,
  detail,
  target,
})

test('a permission and its values have the labels of the Permissions page', async () => {
  await language.choose('en')
  const level = entry('permissions.update', 'members to admins', 'create_public_channels')
  expect(sentence(level)).toBe('ann changed the permission “Create public channels”')
  expect(detailOf(level)).toBe('Members and admins → Only admins')
  const limit = entry('permissions.update', '-1 to 900', 'edit_window_s')
  expect(sentence(limit)).toBe('ann changed the permission “Edit messages”')
  expect(detailOf(limit)).toBe('At any time → Up to 15 minutes after posting')
})

test('the server’s details are translated, and a user’s are not', async () => {
  await language.choose('de')
  expect(detailOf(entry('user.set_role', 'from member to guest'))).toBe('von Mitglied zu Gast')
  expect(detailOf(entry('channel.access', 'from member to guest'))).toBe('from member to guest')
})
