<script lang="ts">
  interface Props {
    label: string
    value: string
    options: readonly (readonly [value: string, label: string])[]
    hint?: string
  }

  let { label, value = $bindable(), options, hint }: Props = $props()
  const id = $props.id()
</script>

<div>
  <label for={id}>{label}</label>
  <select {id} bind:value aria-describedby={hint ? `${id}-hint` : undefined}>
    {#each options as [option, text] (option)}<option value={option}>{text}</option>{/each}
  </select>
  {#if hint}<p id="{id}-hint">{hint}</p>{/if}
</div>

<style>
  div {
    display: grid;
    gap: var(--s1);
  }

  label {
    font-weight: 550;
  }

  select {
    width: 100%;
    min-width: 0;
    min-height: var(--control);
    padding: 0 var(--s2);
    border: 1px solid var(--edge);
    border-radius: var(--round);
    background: var(--page);
    text-overflow: ellipsis;
  }

  p {
    color: var(--quiet);
    font-size: var(--small);
  }
</style>
