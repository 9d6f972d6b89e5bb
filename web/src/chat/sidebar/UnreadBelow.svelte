<script lang="ts">
  import { ArrowDown } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import { t } from '../t'

  /** Points to an unread direct conversation that a long channel list has pushed out of view. */
  let { list, channelId }: { list: HTMLElement; channelId: string } = $props()

  let below = $state.raw<Element>()

  $effect(() => {
    const row = list.querySelector(`[data-channel="${CSS.escape(channelId)}"]`)
    if (!row) return
    // The top margin makes rows above the viewport count as visible.
    const options = { root: list, rootMargin: '100000px 0px -16px' }
    const observer = new IntersectionObserver(
      (entries) => (below = entries.at(-1)?.isIntersecting ? undefined : row),
      options,
    )
    observer.observe(row)
    return () => observer.disconnect()
  })

  function reveal() {
    below?.scrollIntoView({ block: 'center' })
    below?.querySelector('button')?.focus()
  }
</script>

{#if below}
  <div><Button kind="primary" small icon={ArrowDown} onclick={reveal}>{t.unreadDirects}</Button></div>
{/if}

<style>
  div {
    display: flex;
    align-items: end;
    justify-content: center;
    height: 0;
    translate: 0 calc(-1 * var(--s2));
  }
</style>
