<script lang="ts">
  import CopyField from '../../ui/CopyField.svelte'
  import type { Enrollment } from './api'
  import CodeField from './CodeField.svelte'
  import Form from './Form.svelte'
  import { s } from './strings'

  interface Props {
    totp: Enrollment
    onconfirm: (code: string) => Promise<unknown>
    oncancel: () => void
  }

  /** Shows a new TOTP secret and asks for its first code. */
  let { totp, onconfirm, oncancel }: Props = $props()
  let code = $state('')
</script>

<Form action={s.turnOn} onsubmit={() => onconfirm(code)} {oncancel}>
  {#snippet children(errorOf)}
    <p>{s.scan}</p>
    <img src={totp.qr_code} alt={s.qrCode} width="200" height="200" />
    <!-- A phone cannot scan its own screen. -->
    <a href={totp.uri}>{s.openAuthenticator}</a>
    <CopyField label={s.setupKey} value={totp.secret} />
    <CodeField error={errorOf('code')} bind:value={code} />
  {/snippet}
</Form>

<style>
  img {
    box-sizing: content-box;
    padding: var(--s3);
    border-radius: var(--round);
    background: white; /* scanners need a light margin */
  }

  a {
    justify-self: start;
    padding: var(--s1) 0;
  }
</style>
