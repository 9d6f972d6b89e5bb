<script lang="ts">
  import type { HTMLTextareaAttributes } from 'svelte/elements'

  interface Props extends HTMLTextareaAttributes {
    label: string
    value?: string
    hint?: string
    /** A validation message that explains how to fix the value. */
    error?: string
  }

  let { label, value = $bindable(''), hint, error, ...rest }: Props = $props()
  const id = $props.id()
</script>

<div>
  <label for={id}>{label}</label>
  <textarea
    rows="3"
    dir="auto"
    {...rest}
    {id}
    bind:value
    aria-invalid={error ? true : undefined}
    aria-describedby={error || hint ? `${id}-about` : undefined}></textarea>
  {#if error}
    <p id="{id}-about" class="error" role="alert">{error}</p>
  {:else if hint}
    <p id="{id}-about">{hint}</p>
  {/if}
</div>

<style>
  div {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s1);
  }

  label {
    font-weight: 550;
  }

  textarea {
    padding: var(--s2) var(--s3);
    border: 1px solid var(--edge);
    border-radius: var(--round);
    background: var(--page);
    outline-offset: -1px;
    resize: vertical;
  }

  textarea::placeholder {
    color: var(--quiet);
    opacity: 1;
  }

  textarea[aria-invalid] {
    border-color: var(--bad);
  }

  p {
    color: var(--quiet);
    font-size: var(--small);
    overflow-wrap: anywhere;
  }

  .error {
    color: var(--bad);
  }
</style>
