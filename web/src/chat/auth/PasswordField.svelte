<script lang="ts">
  import Checkbox from '../../ui/Checkbox.svelte'
  import Field from '../../ui/Field.svelte'
  import { passwordMin } from './api'
  import { s } from './strings'

  interface Props {
    label: string
    name?: string
    value: string
    error?: string
    /** Asks for a new password. The user can reveal it instead of typing it twice. */
    fresh?: boolean
    /** The account's login, for password managers, if the form has no field for it. */
    username?: string
  }

  let { label, name = 'password', value = $bindable(), error, fresh = false, username }: Props = $props()
  let shown = $state(false)
</script>

{#if username}<input hidden readonly name="username" autocomplete="username" value={username} />{/if}
<Field
  {label}
  {name}
  {error}
  type={shown ? 'text' : 'password'}
  autocomplete={fresh ? 'new-password' : 'current-password'}
  autocapitalize="none"
  spellcheck={false}
  required
  minlength={fresh ? passwordMin : undefined}
  hint={fresh ? s.passwordHint(passwordMin) : undefined}
  bind:value
/>
{#if fresh}<Checkbox label={s.showPassword} bind:checked={shown} />{/if}
