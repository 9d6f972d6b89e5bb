<script lang="ts">
  /** A status badge. The text carries the meaning; the color only reinforces it. */
  let { tone = 'plain', text }: { tone?: 'plain' | 'good' | 'warn' | 'bad' | 'busy'; text: string } = $props()
</script>

<span class={tone}>{text}</span>

<style>
  span {
    display: inline-block;
    padding: 0 var(--s2);
    border: 1px solid var(--line);
    border-radius: 1em;
    color: var(--quiet);
    font-size: var(--small);
    line-height: 1.6;
    white-space: nowrap;
  }

  .good {
    color: var(--accent);
  }

  .busy {
    border-color: transparent;
    background: var(--accent-soft);
    color: var(--accent);
  }

  .warn {
    border-color: transparent;
    background: var(--warn-soft);
    color: var(--warn);
  }

  .bad {
    border-color: transparent;
    background: var(--bad-soft);
    color: var(--bad);
  }
</style>
