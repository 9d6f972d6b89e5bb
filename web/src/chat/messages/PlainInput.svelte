<script lang="ts">
  import type { InputProps, TextInput } from './input'

  let { input = $bindable(), value = $bindable(), label, attributes, oninput, ...handlers }: InputProps = $props()

  function expose(field: HTMLTextAreaElement) {
    const replace: TextInput['replace'] = (text, from, to) => {
      field.setSelectionRange(from, to)
      // Only execCommand preserves the undo history. Set the text directly if the browser does not support it.
      if (document.execCommand(text || from === to ? 'insertText' : 'delete', false, text)) return
      field.setRangeText(text, from, to, 'end')
      value = field.value
    }
    input = Object.assign(field, { replace })
  }
</script>

<!-- A hidden copy of the text sets the input's height, which avoids measuring on each keystroke. -->
<div class="grow">
  <div class="copy" aria-hidden="true">{value}&nbsp;</div>
  <textarea
    {@attach expose}
    bind:value
    rows="1"
    dir="auto"
    placeholder={label}
    {...attributes}
    {...handlers}
    oninput={(event) => oninput(event instanceof InputEvent && event.inputType.startsWith('history'))}></textarea>
</div>

<style>
  .grow {
    display: grid;
  }

  .copy,
  textarea {
    grid-area: 1 / 1;
    width: 100%;
    min-height: 2.6rem;
    padding: var(--s2) var(--s3);
    border: 0;
    background: none;
    font: inherit;
    line-height: 1.47;
    white-space: pre-wrap;
    overflow-wrap: anywhere;
    resize: none;
    overflow: hidden;
  }

  .copy {
    visibility: hidden;
  }

  textarea {
    outline: none;
  }

  textarea::placeholder {
    color: var(--quiet);
    opacity: 1;
    white-space: nowrap;
    overflow: hidden;
  }
</style>
