<script lang="ts">
  /** Secondary actions below a form. Entries that are false are left out. */
  let { links }: { links: readonly (readonly [label: string, action: () => unknown] | false | undefined)[] } = $props()
</script>

<div>
  {#each links.filter((link) => !!link) as [label, action] (label)}
    <button type="button" onclick={action}>{label}</button>
  {/each}
</div>

<style>
  div {
    display: grid;
    justify-items: start;
  }

  button {
    min-height: var(--control);
    padding: 0;
    border: 0;
    background: none;
    color: var(--accent);
    text-align: start;
    text-decoration: underline;
    cursor: pointer;
  }
</style>
