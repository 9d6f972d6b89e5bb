<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import Popover from '../../ui/Popover.svelte'
  import { t } from '../t'
  import { dayOf, nowByDay } from '../time'

  let { anchor, onjump, onclose }: { anchor: Element; onjump: (date: string) => void; onclose: () => void } = $props()

  const today = $derived(dayOf(nowByDay()))

  function toDate(date: string) {
    onclose()
    if (date) onjump(date)
  }
</script>

<Popover {anchor} align="end" {onclose}>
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
