<script lang="ts">
  import Body from '../../messages/Body.svelte'
  import type { Option } from '../controls'
  import type { ElementProps } from './props'

  /** A group of checkboxes or radio buttons. */
  let { form, control, attributes }: ElementProps<'checkboxes' | 'radio'> = $props()

  const { id } = $derived(attributes)
  const chosen = $derived(form.value(control))

  function change(option: Option, checked: boolean) {
    const toggled = control.options.filter((other) => (other === option ? checked : chosen.includes(other)))
    void form.choose(control, control.kind === 'radio' ? [option] : toggled)
  }
</script>

<div
  class="choices"
  role={control.kind === 'radio' ? 'radiogroup' : 'group'}
  aria-labelledby="{id}-label"
  aria-describedby={attributes['aria-describedby']}
>
  {#each control.options as option, i (i)}
    <div class="choice">
      <input
        id="{id}-{i}"
        type={control.kind === 'radio' ? 'radio' : 'checkbox'}
        name={id}
        checked={chosen.includes(option)}
        aria-describedby={option.description?.length ? `${id}-${i}-about` : undefined}
        data-autofocus={attributes['data-autofocus']}
        onchange={(event) => change(option, event.currentTarget.checked)}
      />
      <label for="{id}-{i}"><Body body={option.body ?? []} enlarge={false} /></label>
      {#if option.description?.length}
        <div id="{id}-{i}-about" class="about"><Body body={option.description} enlarge={false} /></div>
      {/if}
    </div>
  {/each}
</div>

<style>
  .choices {
    display: grid;
    gap: var(--s1);
  }

  .choice {
    display: grid;
    grid-template-columns: auto minmax(0, 1fr);
    gap: 0 var(--s2);
  }

  input {
    width: 1.15em;
    height: 1.15em;
    margin: 0.15em 0 0;
  }

  label {
    justify-self: start;
    cursor: pointer;
  }

  .about {
    grid-column: 2;
    color: var(--quiet);
    font-size: var(--small);
  }

  @media (pointer: coarse) {
    .choices {
      gap: var(--s3);
    }
  }
</style>
