<script lang="ts">
  import Field from '../../ui/Field.svelte'
  import { s } from './strings'

  interface Props {
    value: string
    error?: string
    /** The kind of code, which selects the label and a phone's keyboard. */
    accepts?: 'totp' | 'recovery' | 'either'
  }

  let { value = $bindable(), error, accepts = 'totp' }: Props = $props()
</script>

<Field
  label={s.codeLabel[accepts]}
  name="code"
  autocomplete={accepts === 'recovery' ? 'off' : 'one-time-code'}
  inputmode={accepts === 'totp' ? 'numeric' : 'text'}
  autocapitalize="none"
  spellcheck={false}
  dir="ltr"
  required
  {error}
  bind:value
/>
