<script lang="ts" generics="T">
  import type { Snippet } from 'svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { toApiError } from '../model/problem'
  import { t } from '../t'
  import Form from './Form.svelte'

  /** Loads a page's data, and offers a retry if that fails. */
  let { load, children }: { load: () => Promise<T>; children: Snippet<[T]> } = $props()

  // svelte-ignore state_referenced_locally
  let result = $state.raw(load())
  const retry = () => Promise.resolve(void (result = load()))
</script>

{#await result}
  <h1>{t.signIn}</h1>
  <Progress label={t.loading} />
{:then value}
  {@render children(value)}
{:catch err}
  <h1>{t.signIn}</h1>
  <Notice kind="bad">{toApiError(err).message}</Notice>
  <Form action={t.tryAgain} onsubmit={retry} />
{/await}
