<script lang="ts">
  interface Props {
    label: string
    hint?: string
    checked: boolean
    disabled?: boolean
    /** Saves the choice. When it settles, the switch shows `checked` again. */
    onchange: (checked: boolean) => Promise<unknown>
  }

  /** A setting that takes effect immediately. Use `Checkbox` in a form that has a submit button. */
  let { label, hint, checked, disabled = false, onchange }: Props = $props()

  async function change({ currentTarget: input }: { currentTarget: HTMLInputElement }) {
    try {
      await onchange(input.checked)
    } finally {
      input.checked = checked
    }
  }
</script>

<label>
  <span>
    {label}{#if hint}<small>{hint}</small>{/if}
  </span>
  <input type="checkbox" role="switch" {checked} {disabled} onchange={change} />
</label>

<style>
  label {
    display: flex;
    align-items: center;
    justify-content: space-between;
    gap: var(--s4);
    min-height: var(--control);
    overflow-wrap: anywhere;
    cursor: pointer;
  }

  small {
    display: block;
    color: var(--quiet);
    font-size: var(--small);
  }

  input {
    position: relative;
    flex: none;
    width: 2.5rem;
    height: 1.4rem;
    margin: 0;
    border-radius: 1em;
    background: var(--edge);
    appearance: none;
    cursor: pointer;
    transition: background var(--quick);
  }

  input::after {
    position: absolute;
    inset-block-start: 0.2rem;
    inset-inline-start: 0.2rem;
    width: 1rem;
    height: 1rem;
    border-radius: 50%;
    background: var(--page);
    transition: inset-inline-start var(--quick);
    content: '';
  }

  input:checked {
    background: var(--accent);
  }

  input:checked::after {
    inset-inline-start: 1.3rem;
  }

  input:disabled {
    opacity: 0.5;
  }
</style>
