<script lang="ts">
  /** A short label beside a name, such as a role or a state. */
  let { text, warn = false }: { text: string; warn?: boolean } = $props()
</script>

<span class={{ warn }}>{text}</span>

<style>
  span {
    display: inline-block;
    flex: none;
    padding: 0 var(--s1);
    border: 1px solid var(--line);
    border-radius: 4px;
    color: var(--quiet);
    font-size: var(--tiny);
    font-weight: 400;
    white-space: nowrap;
  }

  .warn {
    border-color: transparent;
    background: var(--warn-soft);
    color: var(--warn);
  }
</style>
