<script lang="ts">
  import { AlarmClock, Check } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import type { Message } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { snooze } from './schedule'
  import { s } from './strings'

  /** Completes or snoozes a reminder. The user's reaction records the choice, so all their devices show it. */
  let { message }: { message: Message } = $props()
  const nav = getNavigation()

  const [completed, snoozed] = ['white_check_mark', 'alarm_clock']
  const has = (name: string) => message.reactions.some((r) => r.mine && r.name === name)
  const record = (name: string) => toastOnError(message.react(name, true))
</script>

<div>
  {#if has(completed)}
    {s.completed}
  {:else if has(snoozed)}
    {s.snoozed}
  {:else}
    <Button small icon={Check} onclick={() => record(completed)}>{s.complete}</Button>
    <Button small icon={AlarmClock} onclick={() => snooze(nav, message, () => record(snoozed))}>{s.snooze}</Button>
  {/if}
</div>

<style>
  div {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s2);
    padding-block: var(--s1);
    color: var(--quiet);
    font-size: var(--small);
  }
</style>
