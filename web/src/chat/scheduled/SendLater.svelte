<script lang="ts">
  import { Clock } from 'lucide'
  import Menu from '../../ui/Menu.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import type { Draft } from './schedule'

  interface Props extends Draft {
    /** Calls `schedule`, after a confirmation if the draft needs one. */
    confirm: (schedule: () => void) => void
  }

  /** The menu next to Send. Its actions load on demand. */
  let { confirm, ...draft }: Props = $props()
  const nav = getNavigation()

  const items = $derived(
    (['tomorrow', 'monday', 'custom'] as const).map((choice) => ({
      label: t.sendLaterChoices[choice],
      onselect() {
        const current = { ...draft }
        confirm(() =>
          toastOnError(import('./schedule').then(({ scheduleDraft }) => scheduleDraft(nav, current, choice))),
        )
      },
    })),
  )
</script>

<Menu icon={Clock} label={t.sendLater} align="end" small {items} />
