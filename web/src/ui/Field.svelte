<script lang="ts">
  import type { HTMLInputAttributes } from 'svelte/elements'

  interface Props extends HTMLInputAttributes {
    label: string
    value?: string
    hint?: string
    /** A validation message that explains how to fix the value. */
    error?: string
    element?: HTMLInputElement
  }

  let { label, value = $bindable(''), hint, error, element = $bindable(), ...rest }: Props = $props()
  const id = $props.id()
</script>

<div class="field">
  <label for={id}>{label}</label>
  <input
    autocomplete="off"
    dir="auto"
    {...rest}
    {id}
    bind:value
    bind:this={element}
    aria-invalid={error ? true : undefined}
    aria-describedby={error || hint ? `${id}-about` : undefined}
  />
  {#if error}
    <p id="{id}-about" class="error" role="alert">{error}</p>
  {:else if hint}
    <p id="{id}-about">{hint}</p>
  {/if}
</div>

<style>
  .field {
    display: grid;
    gap: var(--s1);
  }

  label {
    font-weight: 550;
  }

  input {
    width: 100%;
    min-height: var(--control);
    padding: 0 var(--s3);
    border: 1px solid var(--edge);
    border-radius: var(--round);
    background: var(--page);
    outline-offset: -1px;
  }

  input::placeholder {
    color: var(--quiet);
    opacity: 1;
  }

  input[aria-invalid] {
    border-color: var(--bad);
  }

  p {
    color: var(--quiet);
    font-size: var(--small);
  }

  .error {
    color: var(--bad);
  }
</style>
