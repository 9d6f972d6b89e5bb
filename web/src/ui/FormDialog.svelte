<script lang="ts">
  import { onMount, type Snippet } from 'svelte'
  import Button from './Button.svelte'
  import Dialog from './Dialog.svelte'
  import { uiStrings } from './i18n'
  import Notice from './Notice.svelte'
  import { toast } from './toasts.svelte'

  interface Props {
    title: string
    /** The label of the submit button. */
    action: string
    /** Asks to confirm a destructive action. The submit button is red and has the focus. */
    danger?: boolean
    disabled?: boolean
    /** The dialog closes if this resolves. Otherwise it shows the error and keeps the user's input. */
    onsubmit: () => Promise<unknown>
    onclose: () => void
    children: Snippet
  }

  let { title, action, danger = false, disabled = false, onsubmit, onclose, children }: Props = $props()
  const id = $props.id()

  let form = $state<HTMLFormElement>()
  let busy = $state(false)
  let problem = $state('')

  // The browser would focus the close button, which a typed space then presses.
  onMount(() => {
    if (form?.closest('dialog')?.querySelector('[autofocus]')) return
    form?.querySelector<HTMLElement>(':is(input, select, textarea):enabled')?.focus()
  })

  async function submit(event: SubmitEvent) {
    event.preventDefault()
    if (busy) return
    busy = true
    problem = ''
    try {
      await onsubmit()
      // Another dialog may have replaced this one in the meantime.
      if (form?.isConnected) onclose()
    } catch (err) {
      problem = err instanceof Error ? err.message : String(err)
      if (!form?.isConnected) toast(problem, { bad: true })
    } finally {
      busy = false
    }
  }
</script>

<Dialog {title} {onclose}>
  <form {id} bind:this={form} onsubmit={submit}>
    {@render children()}
    {#if problem}
      <div {@attach (element) => void element.scrollIntoView({ block: 'nearest' })}>
        <Notice kind="bad">{problem}</Notice>
      </div>
    {/if}
  </form>
  {#snippet actions()}
    <Button onclick={onclose}>{uiStrings.cancel}</Button>
    <Button type="submit" form={id} kind={danger ? 'danger' : 'primary'} autofocus={danger} {busy} {disabled}>
      {action}
    </Button>
  {/snippet}
</Dialog>

<style>
  form {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s4);
    overflow-wrap: anywhere;
  }
</style>
