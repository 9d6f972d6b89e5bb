<script lang="ts">
  import { CalendarDays } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Popover from '../../ui/Popover.svelte'
  import { t } from '../t'
  import { dayOf, nowByDay } from '../time'

  let { onjump }: { onjump: (date: string) => void } = $props()

  let dates = $state<HTMLButtonElement>()
  let choosing = $state(false)
  const today = $derived(dayOf(nowByDay()))

  function toDate(date: string) {
    choosing = false
    if (date) onjump(date)
  }
</script>

<Button
  kind="plain"
  icon={CalendarDays}
  label={t.toDate}
  aria-haspopup="dialog"
  aria-expanded={choosing}
  bind:element={dates}
  onclick={() => (choosing = !choosing)}
/>

{#if choosing && dates}
  <Popover anchor={dates} align="end" onclose={() => (choosing = false)}>
    <form
      class="dates"
      onsubmit={(event) => {
        event.preventDefault()
        toDate(new FormData(event.currentTarget).get('date') as string)
      }}
    >
      <label for="jump-date">{t.toDate}</label>
      <div>
        <input id="jump-date" name="date" type="date" required max={today} value={today} />
        <Button type="submit" kind="primary">{t.go}</Button>
      </div>
      <Button kind="plain" onclick={() => toDate('1970-01-01')}>
        {t.toStart}
      </Button>
    </form>
  </Popover>
{/if}

<style>
  .dates {
    display: grid;
    gap: var(--s2);
    padding: var(--s3);
  }

  .dates div {
    display: flex;
    gap: var(--s2);
  }

  .dates label {
    font-weight: 550;
  }

  .dates input {
    min-height: var(--control);
    padding: 0 var(--s2);
    border: 1px solid var(--edge);
    border-radius: var(--round);
    background: var(--page);
  }
</style>
