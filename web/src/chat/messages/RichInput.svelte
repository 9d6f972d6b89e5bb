<script lang="ts">
  import { closeHistory, history, isHistoryTransaction, redo, undo } from 'prosemirror-history'
  import { Schema } from 'prosemirror-model'
  import { EditorState, TextSelection, type Transaction } from 'prosemirror-state'
  import { Decoration, DecorationSet, EditorView } from 'prosemirror-view'
  import 'prosemirror-view/style/prosemirror.css'
  import { untrack } from 'svelte'
  import { isComposing, shortcutKey } from '../keyboard'
  import { fold } from '../model/spans'
  import type { Workspace } from '../model/types'
  import type { InputProps } from './input'
  import type { PickedNames } from './picked.svelte'
  import { findStyles } from './styles'

  /**
   * An input that shows formatting and mentions. Its document is the draft's text, markers included, so a position is
   * an offset in that text, and nothing is converted.
   */
  let {
    input = $bindable(),
    value = $bindable(),
    workspace,
    names,
    label,
    attributes,
    onkeydown,
    oninput,
    onpaste,
    onclick,
    onfocus,
    onblur,
  }: InputProps & { workspace: Workspace; names: PickedNames } = $props()

  const schema = new Schema({ nodes: { doc: { content: 'text*', code: true, whitespace: 'pre' }, text: {} } })
  let view: EditorView | undefined
  let lastEdit: Transaction | undefined

  function stateOf(text: string): EditorState {
    const doc = schema.node('doc', null, text ? schema.text(text) : [])
    return EditorState.create({ doc, selection: TextSelection.atEnd(doc), plugins: [history()] })
  }

  function decorations({ doc }: EditorState): DecorationSet {
    const text = doc.textContent
    const styles = untrack(() =>
      findStyles(text, {
        picked: (index) => names.at(text, index)?.[0].length ?? 0,
        user: (name) => !!workspace.lookup?.isName(name),
        channel: (name) => workspace.channels.some((c) => fold(c.name) === name),
      }),
    )
    return DecorationSet.create(
      doc,
      styles.map(({ from, to, style }) => Decoration.inline(from, to, { class: style })),
    )
  }

  /** Returns the browser's selection, which the editor's state follows only after an event. */
  function selection(view: EditorView): [from: number, to: number] {
    const range = view.hasFocus() && getSelection()?.rangeCount ? getSelection()?.getRangeAt(0) : undefined
    if (!range || !view.dom.contains(range.commonAncestorContainer))
      return [view.state.selection.from, view.state.selection.to]
    const at = (node: Node, offset: number) => Math.min(view.posAtDOM(node, offset), view.state.doc.content.size)
    return [at(range.startContainer, range.startOffset), at(range.endContainer, range.endOffset)]
  }

  function replace(view: EditorView, text: string, [from, to] = selection(view), amend = false): true {
    const inserted = text.replace(/\r\n?/g, '\n')
    const { tr } = view.state
    const change = (amend ? tr.setMeta('appendedTransaction', lastEdit) : closeHistory(tr)).insertText(
      inserted,
      from,
      to,
    )
    view.dispatch(change.setSelection(TextSelection.create(change.doc, from + inserted.length)).scrollIntoView())
    return true
  }

  function onKeydown(view: EditorView, event: KeyboardEvent): boolean {
    onkeydown(event)
    const key = (event.ctrlKey || event.metaKey) && !event.altKey && !isComposing(event) ? shortcutKey(event) : ''
    if (key === 'z' || (key === 'y' && !event.shiftKey)) {
      event.preventDefault()
      ;(key === 'z' && !event.shiftKey ? undo : redo)(view.state, view.dispatch)
    }
    // ProseMirror would cancel these keys, and the page then could not use them.
    return event.defaultPrevented || event.key === 'Escape' || event.altKey || key !== ''
  }

  function mount(element: HTMLElement) {
    const created: EditorView = new EditorView(
      { mount: element },
      {
        state: stateOf(value),
        decorations,
        // Android reports Enter only as a change of the content, from which ProseMirror makes this call.
        handleKeyDown: (view, event) => event.key === 'Enter' && !isComposing(event) && replace(view, '\n'),
        handleDOMEvents: {
          keydown: onKeydown,
          paste(view, event) {
            onpaste(event)
            const text = event.defaultPrevented ? '' : event.clipboardData?.getData('text/plain')
            event.preventDefault()
            return !text || replace(view, text)
          },
          // Browsers would add elements for the line breaks in dictated text.
          beforeinput(view, event) {
            if (event.inputType !== 'insertText' || !event.data?.includes('\n')) return false
            event.preventDefault()
            return replace(view, event.data)
          },
          drop: (_, event) => !!event.dataTransfer?.files.length,
          click: () => void onclick(),
          focus: () => void onfocus(),
          blur: () => void untrack(onblur),
        },
        dispatchTransaction(change) {
          created.updateState(created.state.apply(change))
          if (!change.docChanged) return
          value = created.state.doc.textContent
          lastEdit = change
          oninput(isHistoryTransaction(change))
        },
      },
    )
    view = created
    input = {
      get value() {
        return created.state.doc.textContent
      },
      get selectionStart() {
        return selection(created)[0]
      },
      get selectionEnd() {
        return selection(created)[1]
      },
      focus: () => created.focus(),
      setSelectionRange(from, to) {
        const { tr, doc } = created.state
        created.dispatch(
          tr.setSelection(TextSelection.create(doc, Math.min(from, doc.content.size), Math.min(to, doc.content.size))),
        )
      },
      replace: (text, from, to, amend) => void replace(created, text, [from, to], amend),
    }
    return () => created.destroy()
  }

  // The draft also changes when it is sent, and on other devices.
  $effect(() => {
    if (view && value !== view.state.doc.textContent) view.updateState(stateOf(value))
  })
</script>

<div class="rich">
  <div
    role="textbox"
    aria-multiline="true"
    dir="auto"
    {...attributes}
    {@attach (element) => untrack(() => mount(element))}
  ></div>
  {#if value === ''}<div class="placeholder" aria-hidden="true" data-text={label}></div>{/if}
</div>

<style>
  .rich {
    position: relative;
  }

  .rich > :global(div) {
    min-height: 2.6rem;
    padding: var(--s2) var(--s3);
    outline: none;
    line-height: 1.47;
    overflow-wrap: anywhere;
    unicode-bidi: plaintext;
  }

  .placeholder {
    position: absolute;
    inset: 0;
    color: var(--quiet);
    white-space: nowrap;
    overflow: hidden;
    pointer-events: none;
  }

  .placeholder::before {
    content: attr(data-text);
  }

  .rich :global {
    .bold {
      font-weight: var(--strong);
    }

    .italic {
      font-style: italic;
    }

    .struck {
      text-decoration: line-through;
    }

    .marker,
    .quote {
      color: var(--quiet);
    }

    .code {
      background: var(--hover);
      font-family: var(--mono);
      font-size: 0.9em;
    }

    .link {
      color: var(--accent);
      text-decoration: underline;
    }

    .mention {
      border-radius: 3px;
      background: var(--accent-soft);
      color: var(--accent);
    }
  }
</style>
