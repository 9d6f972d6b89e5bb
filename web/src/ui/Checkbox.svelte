<script lang="ts">
  let {
    label,
    hint,
    disabled,
    checked = $bindable(),
  }: { label: string; hint?: string; disabled?: boolean; checked: boolean } = $props()
</script>

<label>
  <input type="checkbox" {disabled} bind:checked />
  <span>
    {label}{#if hint}<small>{hint}</small>{/if}
  </span>
</label>

<style>
  label {
    display: flex;
    align-items: start;
    gap: var(--s2);
    overflow-wrap: anywhere;
    cursor: pointer;
  }

  input {
    flex: none;
    width: 1.15em;
    height: 1.15em;
    margin: 0.15em 0 0;
  }

  small {
    display: block;
    color: var(--quiet);
    font-size: var(--small);
  }
</style>
