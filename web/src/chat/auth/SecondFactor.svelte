<script lang="ts">
  import { t } from '../t'
  import CodeField from './CodeField.svelte'
  import Form from './Form.svelte'
  import Hint from './Hint.svelte'
  import Links from './Links.svelte'
  import { s } from './strings'

  let { onconfirm, oncancel }: { onconfirm: (code: string) => Promise<unknown>; oncancel: () => void } = $props()
  let accepts = $state<'totp' | 'recovery'>('totp')
  let code = $state('')

  function toggle() {
    accepts = accepts === 'totp' ? 'recovery' : 'totp'
    code = ''
  }
</script>

<h1>{s.twoFactor}</h1>
<p>{s.codeHelp[accepts]}</p>
{#key accepts}
  <Form action={t.signIn} onsubmit={() => onconfirm(code)}>
    {#snippet children(errorOf)}
      <CodeField {accepts} error={errorOf('code')} bind:value={code} />
    {/snippet}
  </Form>
{/key}
{#if accepts === 'recovery'}<Hint>{s.lostCodes}</Hint>{/if}
<Links
  links={[
    [accepts === 'totp' ? s.useRecovery : s.useAuthenticator, toggle],
    [s.backToSignIn, oncancel],
  ]}
/>
