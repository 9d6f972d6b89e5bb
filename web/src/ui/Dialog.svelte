<script lang="ts">
  import { X } from 'lucide'
  import { onMount, tick, type Snippet } from 'svelte'
  import Button from './Button.svelte'
  import { FormEdits, guardDialog } from './edits'
  import { modal } from './focus'
  import { uiStrings } from './i18n'

  interface Props {
    title: string
    /**
     * Called on Escape, the close button or a backdrop click, once the user has agreed to discard any unsaved input. The
     * parent must then unmount the dialog.
     */
    onclose: () => void
    wide?: boolean
    /** Set to false to ignore backdrop clicks, if closing the dialog loses something for good. */
    dismissible?: boolean
    /** Reports unsaved input. By default, the dialog compares the fields of its forms with their initial values. */
    isEdited?: () => boolean
    children: Snippet
    /** The footer buttons, with the confirm button last. */
    actions?: Snippet
  }

  const edits = new FormEdits()
  let {
    title,
    onclose,
    wide = false,
    dismissible = true,
    isEdited = () => edits.any,
    children,
    actions,
  }: Props = $props()
  const id = $props.id()

  let pressedBackdrop = false
  /** Set while the dialog asks whether to discard its input. */
  let question = $state.raw<{ focused: Element | null; leave?: () => void }>()
  let keepButton = $state<HTMLButtonElement>()

  onMount(() => guardDialog({ isEdited: () => isEdited(), confirmDiscard }))

  async function confirmDiscard(leave?: () => void) {
    question = { focused: question?.focused ?? document.activeElement, leave }
    await tick()
    keepButton?.focus()
  }

  async function keepEditing() {
    const focused = question?.focused
    question = undefined
    await tick()
    if (focused instanceof HTMLElement) focused.focus()
  }

  function discard() {
    const leave = question?.leave
    onclose()
    leave?.()
  }

  const requestClose = () => (isEdited() ? confirmDiscard() : onclose())
  const onEscape = () => (question ? keepEditing() : requestClose())
</script>

<dialog
  {@attach modal}
  {@attach edits.track}
  class={{ wide }}
  aria-labelledby="{id}-title"
  oncancel={(event) => {
    event.preventDefault()
    if (event.cancelable || !isEdited()) onEscape()
  }}
  onclose={({ currentTarget: dialog }) => {
    // A page cannot cancel a repeated Escape, so the browser has closed the dialog.
    if (!dialog.isConnected || dialog.open) return
    dialog.showModal()
    onEscape()
  }}
  oninput={() => (question = undefined)}
  onpointerdown={(event) => (pressedBackdrop = event.target === event.currentTarget)}
  onclick={(event) => {
    if (dismissible && pressedBackdrop && event.target === event.currentTarget) requestClose()
  }}
>
  <div class="inside">
    <header>
      <h2 id="{id}-title" class="cut">{title}</h2>
      <Button kind="plain" icon={X} label={uiStrings.close} onclick={requestClose} />
    </header>
    <div class="content">{@render children()}</div>
    {#if actions}<footer hidden={!!question}>{@render actions()}</footer>{/if}
    {#if question}
      <footer class="question">
        <p role="alert">{uiStrings.confirmDiscard}</p>
        <Button bind:element={keepButton} onclick={keepEditing}>{uiStrings.keepEditing}</Button>
        <Button kind="danger" onclick={discard}>{uiStrings.discardChanges}</Button>
      </footer>
    {/if}
  </div>
</dialog>

<style>
  dialog {
    width: min(30rem, calc(100vw - 2 * var(--s4)));
    max-width: none;
    max-height: min(44rem, calc(100dvh - 2 * var(--s4)));
    padding: 0;
    border: 0;
    border-radius: var(--round-large);
    background: var(--raised);
    color: var(--text);
    box-shadow: var(--shadow);
    overflow: hidden;
  }

  dialog.wide {
    width: min(46rem, calc(100vw - 2 * var(--s4)));
  }

  dialog[open] {
    display: flex;
  }

  dialog::backdrop {
    background: light-dark(#10201d73, #000000a6);
  }

  .inside {
    display: flex;
    flex: 1;
    flex-direction: column;
    min-width: 0;
  }

  header {
    display: flex;
    align-items: center;
    justify-content: space-between;
    gap: var(--s2);
    padding: var(--s3) var(--s3) var(--s3) var(--s6);
  }

  .content {
    flex: 1;
    min-height: 0;
    padding: var(--s1) var(--s6) var(--s6);
    overflow-y: auto;
  }

  footer {
    display: flex;
    flex-wrap: wrap;
    justify-content: flex-end;
    gap: var(--s2);
    padding: var(--s3) var(--s6) var(--s4);
    border-top: 1px solid var(--line);
  }

  footer[hidden] {
    display: none;
  }

  .question {
    align-items: center;
    background: var(--warn-soft);
  }

  .question p {
    flex: 1 0 100%;
    font-weight: var(--strong);
  }

  @media (max-width: 40rem) {
    header {
      padding-inline-start: var(--s4);
    }

    .content {
      padding-inline: var(--s4);
    }

    footer {
      padding-inline: var(--s4);
    }
  }
</style>
