<script lang="ts">
  import Button from '../ui/Button.svelte'
  import Field from '../ui/Field.svelte'
  import Card from './Card.svelte'
  import { t } from './t'

  /** The landing page for a browser that has no session. */
  let address = $state('')
  let error = $state('')

  function open(event: SubmitEvent) {
    event.preventDefault()
    const link = /#in=(\S+)/.exec(address)?.[1]
    if (link) location.hash = `in=${link}`
    else error = t.noLink
  }
</script>

<svelte:head><title>Parley</title></svelte:head>

<Card>
  <h1>{t.welcome}</h1>
  <p>{t.signInHelp}</p>
  <form onsubmit={open}>
    <Field label={t.yourLink} placeholder="https://…/#in=…" inputmode="url" dir="ltr" bind:value={address} {error} />
    <Button type="submit" kind="primary">{t.open}</Button>
  </form>
  <p class="hint">{t.askForLink} <code>parley user link NAME</code></p>
</Card>

<style>
  form {
    display: grid;
    justify-items: start;
    gap: var(--s3);
    width: 100%;
  }

  form > :global(:first-child) {
    width: 100%;
  }

  .hint {
    color: var(--quiet);
    font-size: var(--small);
  }
</style>
