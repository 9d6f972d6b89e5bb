<script lang="ts">
  import Button from '../../../ui/Button.svelte'
  import Checkbox from '../../../ui/Checkbox.svelte'
  import { a } from '../strings'

  let { scopes, granted = $bindable() }: { scopes: readonly string[]; granted: readonly string[] } = $props()

  const all = $derived(scopes.every((scope) => granted.includes(scope)))

  function grant(scope: string, on: boolean) {
    granted = on ? [...granted, scope] : granted.filter((other) => other !== scope)
  }
</script>

<fieldset>
  <legend>{a.scopes}</legend>
  <p>
    {a.scopesHint}
    <Button small onclick={() => (granted = all ? [] : scopes)}>{all ? a.selectNone : a.selectAll}</Button>
  </p>
  <div>
    {#each scopes as scope (scope)}
      <Checkbox label={scope} bind:checked={() => granted.includes(scope), (on) => grant(scope, on)} />
    {/each}
  </div>
</fieldset>

<style>
  fieldset {
    min-width: 0;
    margin: 0;
    padding: 0;
    border: 0;
  }

  legend {
    padding: 0;
    font-weight: 550;
  }

  p {
    display: flex;
    align-items: center;
    justify-content: space-between;
    gap: var(--s2);
    padding-bottom: var(--s2);
    color: var(--quiet);
    font-size: var(--small);
  }

  div {
    display: grid;
    grid-template-columns: repeat(auto-fill, minmax(11rem, 1fr));
    gap: var(--s2);
  }
</style>
