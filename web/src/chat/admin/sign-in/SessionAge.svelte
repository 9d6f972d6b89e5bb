<script lang="ts">
  import Button from '../../../ui/Button.svelte'
  import Select from '../../../ui/Select.svelte'
  import { formatSeconds, secondsPer } from '../duration'
  import Section from '../Section.svelte'
  import { s } from './strings'
  import Unsaved from '../Unsaved.svelte'

  /** Selects the maximum session age in seconds. 0 means no limit. */
  let { seconds, onchange }: { seconds: number; onchange: (seconds: number) => void } = $props()

  const presets = [
    ...[0, 1, 8, 12].map((n) => n * secondsPer.hour),
    ...[1, 7, 14, 30, 90].map((n) => n * secondsPer.day),
  ]
  // The CLI and the API can set other values.
  const ages = $derived([...presets.filter((age) => age !== seconds), seconds].sort((x, y) => x - y))
  let chosen = $derived(String(seconds))
  const label = (age: number) => (age ? formatSeconds(age) : s.noLimit)
</script>

<Section title={s.sessions}>
  <Select
    label={s.maxAge}
    hint={s.maxAgeHint}
    options={ages.map((age) => [String(age), label(age)] as const)}
    bind:value={chosen}
  />
  {#if Number(chosen) !== seconds}
    <div><Button onclick={() => onchange(Number(chosen))}>{chosen === '0' ? s.remove : s.apply}</Button></div>
  {/if}
  {#if Number(chosen) !== seconds}<Unsaved />{/if}
</Section>
