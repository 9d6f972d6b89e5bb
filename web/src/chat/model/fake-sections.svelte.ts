import { builtInSections } from './sections'
import type * as T from './types'

export class FakeSections implements T.Sections {
  all = $state.raw(builtInSections)
  readonly #previous = new Map<string, string | undefined>()
  async create(id: string, name: string) {
    const at = this.all.findIndex((s) => s.id === 'channels')
    this.all = this.all.toSpliced(at, 0, { id, name, collapsed: false, channel_ids: [] })
  }
  async change(id: string, { position, ...change }: T.SectionChange) {
    const at = this.all.findIndex((s) => s.id === id)
    const section = this.all[at]
    if (section) this.all = this.all.toSpliced(at, 1).toSpliced(position ?? at, 0, { ...section, ...change })
  }
  async delete(id: string) {
    this.all = this.all.filter((s) => s.id !== id)
  }
  async star(channelId: string, on: boolean) {
    if (on) this.#previous.set(channelId, this.all.find((s) => s.channel_ids.includes(channelId))?.id)
    await this.move(channelId, on ? 'starred' : this.#previous.get(channelId))
  }
  async move(channelId: string, sectionId: string | undefined) {
    this.all = this.all.map((s) => ({
      ...s,
      channel_ids: [...s.channel_ids.filter((id) => id !== channelId), ...(s.id === sectionId ? [channelId] : [])],
    }))
  }
}
