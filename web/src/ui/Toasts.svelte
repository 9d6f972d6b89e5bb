<script lang="ts">
  import { X } from 'lucide'
  import Button from './Button.svelte'
  import { toasts } from './toasts.svelte'
  import { uiStrings } from './i18n'
</script>

<!-- Mount once per page. The live region always exists so that screen readers announce new toasts. -->
<div class="toasts" role="status">
  {#each toasts.shown as toast (toast.id)}
    <div class={['toast', { bad: toast.bad }]}>
      <p dir="auto">{toast.text}</p>
      {const action = $derived(toast.action)}
      {#if action}
        <Button
          kind="plain"
          small
          onclick={() => {
            toasts.dismiss(toast.id)
            action.run()
          }}
        >
          {action.label}
        </Button>
      {/if}
      <Button kind="plain" small icon={X} label={uiStrings.close} onclick={() => toasts.dismiss(toast.id)} />
    </div>
  {/each}
</div>

<style>
  .toasts {
    position: fixed;
    z-index: 10;
    /* Stay clear of the chat's composer. */
    inset: auto 0 8rem;
    display: grid;
    justify-items: center;
    gap: var(--s2);
    pointer-events: none;
  }

  .toast {
    display: flex;
    align-items: center;
    gap: var(--s2);
    max-width: min(36rem, calc(100vw - 2 * var(--s4)));
    padding: var(--s1) var(--s1) var(--s1) var(--s4);
    border-radius: var(--round-large);
    background: var(--raised);
    box-shadow: var(--shadow);
    pointer-events: auto;
  }

  .bad {
    color: var(--bad);
  }

  p {
    padding: var(--s1) 0;
    overflow-wrap: anywhere;
  }
</style>
