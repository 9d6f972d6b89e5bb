<script lang="ts">
  interface Props {
    label: string
    value: string
    options: readonly (readonly [value: string, label: string])[]
    error?: string
    onchoose: (value: string) => void
  }

  /** A native select element with a label. */
  let { label, value, options, error, onchoose }: Props = $props()
  const id = $props.id()
</script>

<div>
  <label for={id}>{label}</label>
  <select
    {id}
    {value}
    aria-invalid={error ? true : undefined}
    aria-describedby={error ? `${id}-error` : undefined}
    onchange={(event) => onchoose(event.currentTarget.value)}
  >
    {#each options as [value, label] (value)}<option {value}>{label}</option>{/each}
  </select>
  {#if error}<p id="{id}-error" class="wrong reason" role="alert">{error}</p>{/if}
</div>

<style>
  div {
    display: grid;
    gap: var(--s1);
    min-width: 0;
  }

  label {
    font-weight: 550;
  }

  p {
    font-size: var(--small);
  }

  select {
    width: 100%;
    min-height: var(--control);
    padding: 0 var(--s2);
    border: 1px solid var(--edge);
    border-radius: var(--round);
    background: var(--page);
  }
</style>
