<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import Field from '../../ui/Field.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import Card from '../Card.svelte'
  import { browser, request } from '../model/api'
  import { toApiError, type ApiError } from '../model/problem'
  import { t } from '../t'
  import { slugOf } from './slug'
  import { s } from './strings'

  /** Creates the first workspace of `parley serve`, and continues with its owner's invitation. */
  let { secret }: { secret: string } = $props()

  interface SetupResponse {
    name?: string
    slug?: string
    invitation_url?: string
  }

  /** Longer than the server's own limit, so that its error arrives first. */
  const timeoutMs = 35_000

  /** The name of the workspace if an earlier visit has created it, '' if not, and undefined while unknown. */
  let existing = $state<string>()
  let name = $state('')
  let existingSlug = $state<string>()
  const slug = $derived(existingSlug ?? (name.trim() && slugOf(name)))
  let problem = $state.raw<ApiError>()
  let missing = $state(false)
  let busy = $state(false)

  async function call(path: string, body: object): Promise<SetupResponse | undefined> {
    problem = undefined
    try {
      return await request<SetupResponse>(browser, browser.origin, 'POST', path, { body, timeoutMs })
    } catch (err) {
      problem = toApiError(err)
      return undefined
    }
  }

  async function look() {
    const found = await call('/api/v1/setup/look', { secret })
    if (found) existing = found.name ?? ''
    existingSlug = found?.slug
  }

  async function create(event: SubmitEvent) {
    event.preventDefault()
    missing = !existing && !name.trim()
    if (missing) return
    busy = true
    const made = await call('/api/v1/setup', { secret, name })
    busy = false
    // Stay on this origin, which may be a tunnel to the public URL. Replacing keeps the secret out of the history.
    if (made?.invitation_url) location.replace(`/${new URL(made.invitation_url).hash}`)
  }

  $effect(() => void look())
</script>

<svelte:head><title>{s.title} · Parley</title></svelte:head>

<Card>
  {#if problem?.kind === 'conflict'}
    <h1>{s.used}</h1>
    <p>{s.usedHint}</p>
    <Button kind="primary" onclick={() => location.replace('/')}>{t.signIn}</Button>
  {:else if problem?.kind === 'not_found'}
    <h1>{t.linkInvalid}</h1>
    <p>{s.invalid}</p>
  {:else if existing === undefined}
    <h1>{s.title}</h1>
    {#if problem}
      <Notice kind="bad">{problem.message}</Notice>
      <Button onclick={look}>{t.tryAgain}</Button>
    {:else}
      <Progress label={t.loading} />
    {/if}
  {:else}
    <h1 dir="auto">{existing || s.title}</h1>
    <p>{existing ? s.resume : s.intro}</p>
    <form onsubmit={create}>
      {#if !existing}
        <Field
          label={s.name}
          hint={s.nameHint}
          error={missing ? s.nameMissing : problem?.field ? problem.message : undefined}
          maxlength={80}
          autocomplete="organization"
          autofocus
          oninput={() => (missing = false)}
          bind:value={name}
        />
      {/if}
      <p>{slug ? s.slug(slug) : s.slugPending}</p>
      {#if problem && !problem.field}<Notice kind="bad">{problem.message}</Notice>{/if}
      <div><Button type="submit" kind="primary" {busy}>{existing ? s.createAccount : s.create}</Button></div>
    </form>
  {/if}
</Card>

<style>
  form {
    display: grid;
    gap: var(--s4);
    width: 100%;
  }
</style>
