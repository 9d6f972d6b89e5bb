<script lang="ts">
  interface Props {
    label: string
    value: string
    options: readonly (readonly [value: string, label: string])[]
    onchoose: (value: string) => void
  }

  /** A native select element with a label. */
  let { label, value, options, onchoose }: Props = $props()
  const id = $props.id()
</script>

<div>
  <label for={id}>{label}</label>
  <select {id} {value} onchange={(event) => onchoose(event.currentTarget.value)}>
    {#each options as [value, label] (value)}<option {value}>{label}</option>{/each}
  </select>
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

  select {
    width: 100%;
    min-height: var(--control);
    padding: 0 var(--s2);
    border: 1px solid var(--edge);
    border-radius: var(--round);
    background: var(--page);
  }
</style>
