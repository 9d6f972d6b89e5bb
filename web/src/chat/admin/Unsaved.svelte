<script lang="ts">
  import { getNavigation } from '../navigation.svelte'
  import Button from '../../ui/Button.svelte'
  import Notice from '../../ui/Notice.svelte'
  import { t } from '../t'

  interface Props {
    /** Set for a long form, whose own button can be off the screen. */
    submit?: boolean
  }

  /** Render this in a form while it has unsaved changes. Leaving the page then needs a confirmation. */
  let { submit = false }: Props = $props()
  const nav = getNavigation()

  $effect(() => {
    nav.unsavedForms++
    return () => (nav.unsavedForms = Math.max(0, nav.unsavedForms - 1))
  })
</script>

<svelte:window onbeforeunload={(event) => event.preventDefault()} />

<div class="unsaved">
  <Notice kind="warn">
    {t.unsaved}
    {#snippet actions()}{#if submit}<Button type="submit" small>{t.saveChanges}</Button>{/if}{/snippet}
  </Notice>
</div>

<style>
  .unsaved {
    position: sticky;
    bottom: var(--s2);
    flex: 1 0 100%;
    grid-column: 1 / -1;
  }
</style>
