import { call } from '../api/client'
import { i18n } from '../strings/i18n.svelte'
import { text, type Action } from './action'
import { reasonField } from './fields'

export const pauseEvacuation = (): Action => {
  const { t } = i18n
  return {
    title: t.actions.pauseEvacuation,
    scope: 'move',
    fields: [reasonField()],
    async run(v, mutation) {
      const { returned } = await call('SetEvacuationPause', { paused: true, reason: text(v, 'reason'), mutation })
      return {
        lines: [t.results.evacuationPaused],
        warning: returned?.length ? t.results.evacuationEnds(returned.join(', ')) : undefined,
      }
    },
  }
}

export const resumeEvacuation = (): Action => ({
  title: i18n.t.actions.resumeEvacuation,
  scope: 'move',
  async run(_, mutation) {
    await call('SetEvacuationPause', { paused: false, mutation })
    return { lines: [i18n.t.results.evacuationResumed] }
  },
})
