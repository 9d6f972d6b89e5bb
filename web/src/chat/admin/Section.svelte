<script lang="ts">
  import type { Snippet } from 'svelte'

  interface Props {
    title?: string
    hint?: string
    /** Buttons beside the title. */
    actions?: Snippet
    children: Snippet
  }

  let { title, hint, actions, children }: Props = $props()
</script>

<section>
  <div class="head">
    <div class="text">
      {#if title}<h2>{title}</h2>{/if}
      {#if hint}<p>{hint}</p>{/if}
    </div>
    {@render actions?.()}
  </div>
  {@render children()}
</section>

<style>
  section {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s4);
  }

  section:not(:first-of-type) {
    padding-top: var(--s4);
  }

  .head {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: var(--s2);
  }

  .text {
    flex: 1 1 18rem;
  }

  p {
    color: var(--quiet);
  }
</style>
