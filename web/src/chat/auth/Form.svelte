<script lang="ts">
  import { onMount, tick, type Snippet } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import { uiStrings } from '../../ui/i18n'
  import { language } from '../../ui/language.svelte'
  import Notice from '../../ui/Notice.svelte'
  import { toApiError, type ApiError } from '../model/problem'
  import { serverMessage } from '../server-text'

  interface Props {
    /** The label of the submit button. */
    action: string
    kind?: 'primary' | 'normal' | 'danger'
    /** Moves the focus to the first empty field, or else to the button. */
    focus?: boolean
    onsubmit: () => Promise<unknown>
    oncancel?: () => void
    /** Receives a function that returns the error for a field. Each input's name is that of its API field. */
    children?: Snippet<[(field: string) => string | undefined]>
  }

  /** A form that shows an error at its field, and keeps the user's input. */
  let { action, kind = 'primary', focus = true, onsubmit, oncancel, children }: Props = $props()

  let form = $state<HTMLFormElement>()
  let button = $state<HTMLButtonElement>()
  let busy = $state(false)
  let problem = $state.raw<ApiError>()

  const inputs = () => [...(form?.querySelectorAll<HTMLInputElement>('input:not([readonly], [hidden])') ?? [])]
  const invalid = $derived(problem?.field ? inputs().find(({ name }) => name === problem?.field) : undefined)

  function errorOf(field: string): string | undefined {
    if (problem?.field !== field) return undefined
    // Most of the API's English messages continue a sentence that starts with the field's name.
    return language.current === 'en' && /^(is|must|has|was|contains) /.test(problem.detail)
      ? serverMessage(`${field.replaceAll('_', ' ')} ${problem.detail}`)
      : problem.message
  }

  onMount(() => {
    if (focus) (inputs().find((input) => !input.value) ?? button)?.focus()
  })

  async function submit(event: SubmitEvent) {
    event.preventDefault()
    if (busy) return
    busy = true
    problem = undefined
    try {
      await onsubmit()
    } catch (err) {
      problem = toApiError(err)
    } finally {
      busy = false
    }
    if (!problem) return
    await tick()
    const target = invalid ?? inputs().at(-1)
    ;(target ?? button)?.focus()
    target?.select()
  }
</script>

<!-- With method="post", a password cannot end up in a URL. -->
<form method="post" bind:this={form} onsubmit={submit}>
  {@render children?.(errorOf)}
  {#if problem && !invalid}<Notice kind="bad">{problem.message}</Notice>{/if}
  <div class="buttons">
    <Button type="submit" {kind} {busy} bind:element={button}>{action}</Button>
    {#if oncancel}<Button onclick={oncancel}>{uiStrings.cancel}</Button>{/if}
  </div>
</form>

<style>
  form {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s3);
    width: 100%;
  }

  .buttons {
    display: flex;
    gap: var(--s2);
  }

  .buttons > :global(*) {
    flex: 1;
    white-space: normal;
  }
</style>
