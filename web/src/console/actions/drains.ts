import { call } from '../api/client'
import type { Drain, UndrainRequest } from '../api/types'
import { serverText } from '../model/server-text'
import { i18n } from '../strings/i18n.svelte'
import { isSet, text, type Action } from './action'
import { reasonField } from './fields'

export const drainZone = (region: string, zones: string[]): Action => {
  const { t, f } = i18n
  return {
    title: t.actions.drainZone,
    scope: 'move',
    continues: true,
    fields: [
      { key: 'zone', label: t.drain.kinds.zone, kind: 'select', options: zones.map((z) => [z, z]), api: 'zone' },
      reasonField(),
      { key: 'allowLoss', label: t.fields.allowProtectionLoss, kind: 'check' },
    ],
    values: { zone: zones[0] ?? '' },
    async run(v, mutation) {
      const drain = {
        kind: 'zone',
        target: text(v, 'zone'),
        region,
        reason: text(v, 'reason'),
        allowProtectionLoss: isSet(v, 'allowLoss'),
      }
      const d = (await call('StartDrain', { drain, mutation })).drain ?? {}
      return {
        lines: [t.results.zoneDrains((d.members ?? []).join(', ')), remainderOf(d, f.count)],
        warning: serverText([...(d.blockers ?? []), ...(d.warnings ?? [])].join('; '), t) || undefined,
      }
    },
  }
}

/** Says what a drain has yet to move. */
export const remainderOf = (d: Drain, count: (n?: number) => string) =>
  i18n.t.drain.left(count(d.primaries), count(d.standbys), d.phase === 'returning' ? undefined : count(d.sockets))

export const undrain = (target: UndrainRequest): Action => {
  const { t, f } = i18n
  return {
    title: t.actions.undrain,
    scope: 'move',
    fields: [{ key: 'keep', label: t.fields.keepWorkspaces, kind: 'check' }],
    async run(v, mutation) {
      const r = await call('Undrain', { ...target, keepWorkspaces: isSet(v, 'keep'), mutation })
      const moves = r.migrations ?? []
      const returns = r.drain ? [t.results.returns(f.count(r.drain.primaries), f.count(r.drain.standbys))] : []
      return { lines: [t.results.undrained(f.count(moves.length)), ...returns], moves }
    },
  }
}

/** Returns the action that undoes the drain of a kind and a target, such as "zone" and "eu/a". */
export const undrainOf = (kind = '', target = '') => undrain({ [kind]: target })
