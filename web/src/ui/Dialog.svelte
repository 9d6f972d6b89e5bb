<script lang="ts">
  import { X } from 'lucide'
  import type { Snippet } from 'svelte'
  import Button from './Button.svelte'
  import { modal } from './focus'
  import { uiStrings } from './i18n'

  interface Props {
    title: string
    /** Called on Escape, the close button or a backdrop click. The parent must then unmount the dialog. */
    onclose: () => void
    wide?: boolean
    /** Set to false to ignore backdrop clicks, if closing the dialog loses something for good. */
    dismissible?: boolean
    children: Snippet
    /** The footer buttons, with the confirm button last. */
    actions?: Snippet
  }

  let { title, onclose, wide = false, dismissible = true, children, actions }: Props = $props()
  const id = $props.id()

  let pressedBackdrop = false
</script>

<dialog
  {@attach modal}
  class={{ wide }}
  aria-labelledby="{id}-title"
  oncancel={(event) => {
    event.preventDefault()
    onclose()
  }}
  onpointerdown={(event) => (pressedBackdrop = event.target === event.currentTarget)}
  onclick={(event) => {
    if (dismissible && pressedBackdrop && event.target === event.currentTarget) onclose()
  }}
>
  <div class="inside">
    <header>
      <h2 id="{id}-title" class="cut">{title}</h2>
      <Button kind="plain" icon={X} label={uiStrings.close} onclick={onclose} />
    </header>
    <div class="content">{@render children()}</div>
    {#if actions}<footer>{@render actions()}</footer>{/if}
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
