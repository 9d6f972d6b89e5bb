<script lang="ts" module>
  export interface PickedChannel {
    readonly id: string
    readonly name: string
    readonly private: boolean
  }
</script>

<script lang="ts">
  import { untrack } from 'svelte'
  import Checkbox from '../../ui/Checkbox.svelte'
  import Field from '../../ui/Field.svelte'
  import type { Workspace } from '../model/types'
  import { t } from '../t'
  import Loaded from './Loaded.svelte'
  import { loadOnChange, Resource } from './resource.svelte'
  import { a } from './strings'

  interface Props {
    workspace: Workspace
    label: string
    hint?: string
    selected: readonly PickedChannel[]
    /** Allows only one channel. */
    single?: boolean
  }

  let { workspace, label, hint, selected = $bindable(), single = false }: Props = $props()

  const matchesMax = 6
  let query = $state('')
  const text = $derived(query.trim().replace(/^#/, ''))

  /** The selected channels, then the best matches. Selecting a channel does not move it. */
  const options = new Resource(async () => {
    const { items } = await workspace.browse({ query: text })
    const matches = items
      .filter((c) => !c.archived && !isSelected(c))
      .sort((x, y) => Number(y.name === text) - Number(x.name === text) || y.memberCount - x.memberCount)
    return { channels: [...untrack(() => selected), ...matches.slice(0, matchesMax)], none: items.length === 0 }
  })
  loadOnChange(() => text, options.load)

  const isSelected = ({ id }: PickedChannel) => selected.some((c) => c.id === id)

  function select(channel: PickedChannel, on: boolean) {
    const others = single ? [] : selected.filter((c) => c.id !== channel.id)
    selected = on ? [...others, channel] : others
  }
</script>

<div class="picker">
  <Field
    {label}
    {hint}
    type="search"
    placeholder={t.findChannel}
    bind:value={query}
    onkeydown={(event) => event.key === 'Enter' && event.preventDefault()}
  />
  <Loaded resource={options}>
    {#snippet children({ channels, none })}
      <div class="options" role="group" aria-label={a.matchingChannels}>
        {#each channels as channel (channel.id)}
          <Checkbox
            label={`#${channel.name}${channel.private ? ` (${t.privateChannel})` : ''}`}
            bind:checked={() => isSelected(channel), (on) => select(channel, on)}
          />
        {/each}
      </div>
      {#if none}<p role="status">{t.noSuchChannel}</p>{/if}
    {/snippet}
  </Loaded>
</div>

<style>
  .picker {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s2);
  }

  .options {
    display: grid;
    grid-template-columns: repeat(auto-fill, minmax(11rem, 1fr));
    gap: var(--s2);
  }

  p {
    color: var(--quiet);
  }
</style>
