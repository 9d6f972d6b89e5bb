import { call } from '../api/client'
import type { OperatorToken, Peer, SigningKey } from '../api/types'
import { nodeName } from '../model/fleet.svelte'
import { i18n } from '../strings/i18n.svelte'
import { text, type Action } from './action'

export const transferLeader = (peers: Peer[]): Action => {
  const { t } = i18n
  return {
    title: t.actions.transfer,
    scope: 'all',
    fields: [
      {
        key: 'to',
        label: t.fields.to,
        kind: 'select',
        options: [
          ['', t.fields.any],
          ...peers
            .filter((p) => !p.leader && p.voter)
            .map((p): [string, string] => [p.id ?? '', nodeName(peers, p.id)]),
        ],
      },
    ],
    values: { to: '' },
    async run(v, mutation) {
      const to = text(v, 'to')
      // TransferLeader has no dry run, because it changes only which node leads.
      if (!mutation.dryRun) await call('TransferLeader', { to })
      return { lines: [to ? t.results.leads(nodeName(peers, to)) : t.results.anotherLeads] }
    },
  }
}

export const revokeToken = (o: OperatorToken): Action => ({
  title: i18n.t.actions.revoke,
  scope: 'all',
  danger: true,
  confirmName: o.name,
  async run(_, mutation) {
    await call('RevokeOperatorToken', { id: o.id, mutation })
    return { lines: [i18n.t.results.revoked(o.name ?? '')] }
  },
})

export const dropKey = (k: SigningKey): Action => ({
  title: i18n.t.actions.dropKey,
  scope: 'all',
  danger: true,
  confirmName: k.id?.slice(-6),
  async run(_, mutation) {
    await call('DropSigningKey', { id: k.id, mutation })
    return { lines: [i18n.t.results.keyDropped] }
  },
})
