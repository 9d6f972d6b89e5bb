<script lang="ts">
  /** An unread count. The control that contains it provides the accessible name. */
  let { count }: { count: number } = $props()
</script>

<span>{count > 99 ? '99+' : count}</span>

<style>
  span {
    flex: none;
    min-width: 1.35rem;
    padding: 0 0.35rem;
    border-radius: 1em;
    background: var(--accent);
    color: var(--on-accent);
    font-size: var(--tiny);
    font-weight: var(--strong);
    line-height: 1.3rem;
    text-align: center;
  }
</style>
