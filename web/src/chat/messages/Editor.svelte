<script lang="ts" module>
  import type RichInput from './RichInput.svelte'

  let Rich = $state.raw<typeof RichInput>()

  /** Loads the input that shows formatting. If that fails, the plain one stays. */
  async function loadRich() {
    Rich ??= (await import('./RichInput.svelte').catch(() => undefined))?.default
  }

  let formatPaste: typeof import('./paste').formatPaste | undefined

  /** Loads the conversion of pasted content. If that fails, the editor pastes plain text. */
  async function loadPaste() {
    formatPaste ??= (await import('./paste').catch(() => undefined))?.formatPaste
  }
</script>

<script lang="ts">
  import {
    AtSign,
    Bold,
    Code,
    Italic,
    Link,
    List,
    ListOrdered,
    Paperclip,
    Smile,
    SquareCode,
    Strikethrough,
    TextQuote,
    Type,
  } from 'lucide'
  import { tick, untrack, type Snippet } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import { recordUse } from '../emoji/frequent.svelte'
  import { emojiText } from '../emoji/lookup'
  import { isComposing, shortcutKey } from '../keyboard'
  import { getNavigation } from '../navigation.svelte'
  import { listMarker } from '../model/lists'
  import type { Workspace } from '../model/types'
  import { t } from '../t'
  import { findTrigger, findSuggestions, type Trigger, type Suggestion } from './complete'
  import { maxLength } from './edit.svelte'
  import EmojiPopover from './EmojiPopover.svelte'
  import { codeBlockAt, lineEnd, lineStart, startMention, toggleFence, type Replacement } from './format'
  import { linkSelection, startLink } from './format-link'
  import { continueList, parseLine, toggleList, toggleQuote } from './format-list'
  import { Formatter } from './formatter.svelte'
  import type { TextInput } from './input'
  import { PickedNames } from './picked.svelte'
  import PlainInput from './PlainInput.svelte'
  import { formats } from './styled-text'
  import Suggestions from './Suggestions.svelte'

  interface Props {
    workspace: Workspace
    channelId: string
    value: string
    /** The placeholder and accessible name of the input. */
    label: string
    /** Suggests slash commands at the start of the text. */
    commands?: boolean
    /** The maximum length of `value`. */
    limit?: number
    names?: PickedNames
    /** Returns the IDs of the users to suggest first. */
    participants?: () => readonly string[]
    onsubmit: () => void
    oninput?: () => void
    /** Called with files that the user picks or pastes. Without it, the editor accepts only text. */
    onfiles?: (files: File[]) => void
    /** Called for keys that the editor does not handle. */
    onkeydown?: (event: KeyboardEvent) => void
    /** Options shown between the input and the toolbar. */
    options?: Snippet
    /** The buttons at the end of the toolbar. */
    children?: Snippet
  }

  /** The input for new and edited messages, with autocomplete, formatting and paste conversion. */
  let {
    workspace,
    channelId,
    value: draft = $bindable(),
    label,
    commands = false,
    limit = maxLength,
    names = new PickedNames(),
    participants,
    onsubmit,
    oninput,
    onfiles,
    onkeydown,
    options,
    children,
  }: Props = $props()
  const nav = getNavigation()
  const id = $props.id()

  let field = $state.raw<TextInput>()
  let box = $state<HTMLElement>()
  let emojiButton = $state<HTMLButtonElement>()
  let picker = $state<HTMLInputElement>()
  let picking = $state(false)
  /** Whether a narrow editor shows the formatting buttons. A wide one always does. */
  let formatting = $state(false)
  let trigger = $state.raw<Trigger>()
  let suggestions = $state.raw<readonly Suggestion[]>([])
  let chosen = $state(0)

  const value = $derived(names.shown(draft))
  const formatter = new Formatter((text, index) => names.at(text, index)?.[0].length ?? 0)
  const active = $derived(formatter.active(value))
  const line = $derived(parseLine(value.slice(lineStart(value, formatter.caret), lineEnd(value, formatter.caret))))

  function setValue(text: string) {
    formatter.onEdit(value)
    draft = names.toDraft(text)
  }

  const touch = matchMedia('(pointer: coarse)').matches
  const tooLong = $derived(draft.length > limit)

  export function focus() {
    field?.focus()
  }

  /** Inserts text as if the user had typed it, so that undo works. */
  function insert(text: string, from = field?.selectionStart ?? 0, to = field?.selectionEnd ?? from) {
    if (!field) return
    field.focus()
    formatter.edit(field, { from, to, text, start: from + text.length, end: from + text.length })
  }

  const wantsRich = $derived(!workspace.account.preferences.plainText)
  let rich = $state(untrack(() => wantsRich && !!Rich))
  let composing = $state(false)

  // The inputs replace each other with their focus and selection, but never while an input method is active.
  $effect(() => {
    if (wantsRich && !Rich) void loadRich()
    else if (wantsRich !== rich && !composing) untrack(() => void swapInput())
  })

  async function swapInput() {
    const [from, to] = [field?.selectionStart ?? 0, field?.selectionEnd ?? 0]
    const focused = box?.contains(document.activeElement)
    rich = wantsRich
    await tick()
    if (!focused) return
    field?.focus()
    field?.setSelectionRange(from, to)
  }

  async function suggest() {
    if (!field) return
    const now =
      field.selectionStart === field.selectionEnd ? findTrigger(field.value, field.selectionStart, commands) : undefined
    trigger = now
    if (!now) {
      suggestions = []
      return
    }
    const first = await findSuggestions(now, nav.app, workspace, channelId, true, participants?.())
    if (trigger !== now) return
    suggestions = first
    chosen = 0
    const all = await findSuggestions(now, nav.app, workspace, channelId, false, participants?.())
    if (trigger !== now || suggestions !== first) return
    const selectedId = first[chosen]?.id
    suggestions = all
    chosen = Math.max(
      0,
      all.findIndex((c) => c.id === selectedId),
    )
  }

  function acceptSuggestion(choice: Suggestion | undefined) {
    if (choice?.mention) names.add(choice.insert.trim(), choice.mention)
    if (choice?.emoji) recordUse(choice.emoji)
    if (trigger && choice) insert(choice.insert, trigger.start, trigger.end)
    trigger = undefined
    suggestions = []
  }

  /** Applies a command to the selection, and reports whether it changed anything. */
  function format(command: (value: string, from: number, to: number) => Replacement | undefined): boolean {
    const change = field && command(field.value, field.selectionStart, field.selectionEnd)
    if (!field || !change) return false
    field.focus()
    formatter.edit(field, change)
    return true
  }

  function toggleFormat(format: number) {
    field?.focus()
    if (field) formatter.toggle(field, format)
  }
  const formatList = (numbered: boolean) => format((...selection) => toggleList(...selection, numbered))

  /** An input method loses its word if the text changes, so the markers wait for its end. */
  function correctMarkers() {
    if (field && !composing) formatter.correct(field, !wantsRich)
  }

  function followSelection() {
    if (field && box?.contains(document.activeElement)) formatter.follow(field)
  }

  function onCompositionEnd() {
    composing = false
    setTimeout(correctMarkers) // Safari changes the text after this event
  }

  const beforeCaret = () => field?.value.slice(0, field.selectionStart) ?? ''
  const inCode = () => beforeCaret().split('```').length % 2 === 0

  function choiceKeys(event: KeyboardEvent): boolean {
    if (suggestions.length === 0) return false
    // If the user has already typed the whole suggestion, Enter sends the message.
    const typed = trigger && field?.value.slice(trigger.start, trigger.end)
    const whole = suggestions[chosen]?.mention ?? suggestions[chosen]?.insert.trim()
    if (event.key === 'Enter' && whole === typed?.trimEnd()) return false
    const to = { ArrowDown: chosen + 1, ArrowUp: chosen - 1 }[event.key]
    if (to !== undefined) chosen = (to + suggestions.length) % suggestions.length
    else if (event.key === 'Tab' || event.key === 'Enter') acceptSuggestion(suggestions[chosen])
    else if (event.key === 'Escape') acceptSuggestion(undefined)
    else return false
    return true
  }

  function markKeys(event: KeyboardEvent): boolean {
    if (!(event.ctrlKey || event.metaKey) || event.altKey) return false
    const key = shortcutKey(event)
    if (key === 'b') toggleFormat(formats.bold)
    else if (key === 'i') toggleFormat(formats.italic)
    else if (event.shiftKey && key === 'u') format(startLink)
    // On a German keyboard, Shift+7 is the slash of the shortcut that lists all shortcuts.
    else if (event.shiftKey && event.code === 'Digit7' && key !== '/') formatList(true)
    else if (event.shiftKey && event.code === 'Digit8') formatList(false)
    else if (key === 'u' && picker) picker.click()
    else if (event.shiftKey && key === 'x') toggleFormat(formats.struck)
    else if (event.shiftKey && key === 'c') toggleFormat(formats.code)
    else return false
    return true
  }

  function sends(event: KeyboardEvent): boolean {
    if (event.key !== 'Enter') return false
    if (event.ctrlKey || event.metaKey) return true
    return workspace.account.preferences.enterSends && !touch && !event.shiftKey && !event.altKey && !inCode()
  }

  let plainPaste = false

  function onKeydown(event: KeyboardEvent) {
    plainPaste = event.shiftKey
    if (isComposing(event)) return
    followSelection()
    if (choiceKeys(event) || markKeys(event)) event.preventDefault()
    else if (sends(event)) {
      event.preventDefault()
      acceptSuggestion(undefined)
      onsubmit()
    } else if (event.key === 'Enter' && !inCode() && format(continueList)) event.preventDefault()
    else onkeydown?.(event)
  }

  function paste(event: ClipboardEvent) {
    const data = event.clipboardData
    // Office programs copy a picture of the selection along with its text.
    const isText = data?.types.includes('text/html') && data.getData('text/plain').trim() !== ''
    if (onfiles && data?.files.length && !isText) {
      event.preventDefault()
      return onfiles([...data.files])
    }
    if (!data || plainPaste || inCode()) return
    const text = data.getData('text/plain')
    const html = data.getData('text/html')
    if (format((...selection) => linkSelection(...selection, text))) return event.preventDefault()
    if (!html && !/[\n\t]/.test(text)) return
    const clipboard = { text, html, fromEditor: data.types.includes('vscode-editor-data') }
    if (formatPaste) {
      const converted = formatPaste(clipboard)
      if (converted === undefined) return
      insertPasted(converted)
    } else void loadPaste().then(() => insertPasted(formatPaste?.(clipboard) ?? text))
    event.preventDefault()
  }

  /** Inserts pasted text. A code block or a list starts on its own line. */
  function insertPasted(text: string) {
    const isCode = text.startsWith('```')
    const needsBreak = (isCode || listMarker.test(text)) && /[^\n]$/.test(beforeCaret())
    insert(`${needsBreak ? '\n' : ''}${text}${isCode ? '\n' : ''}`)
  }

  function picked({ currentTarget: input }: { currentTarget: HTMLInputElement }) {
    onfiles?.([...(input.files ?? [])])
    // Otherwise, picking the same file again would not be reported.
    input.value = ''
  }

  const inline = (format: number) => ({ 'aria-pressed': !!(active & format), onclick: () => toggleFormat(format) })
  const attributes = $derived({
    'aria-label': label,
    'aria-autocomplete': 'list',
    'aria-controls': suggestions.length > 0 ? `${id}-choices` : undefined,
    'aria-activedescendant': suggestions.length > 0 ? `${id}-${chosen}` : undefined,
    enterkeyhint: touch ? 'enter' : 'send',
  })
  const handlers = {
    onkeydown: onKeydown,
    oninput(restored: boolean) {
      if (restored && field) formatter.accept(field)
      else correctMarkers()
      oninput?.()
      void suggest()
    },
    onfocus: loadPaste,
    onclick: suggest,
    onblur: () => (suggestions = []),
    onpaste: paste,
  }
</script>

<svelte:document onselectionchange={followSelection} />

<div class="editor">
  {#if suggestions.length > 0}
    <Suggestions {id} {workspace} {suggestions} {chosen} onpick={acceptSuggestion} />
  {/if}

  <div class={['frame', { bad: tooLong }]}>
    <div
      class="draft"
      data-draft
      bind:this={box}
      oncompositionstart={() => (composing = true)}
      oncompositionend={onCompositionEnd}
    >
      {#if rich && Rich}
        <Rich
          bind:input={field}
          bind:value={() => value, setValue}
          {workspace}
          {names}
          {label}
          {attributes}
          {...handlers}
        />
      {:else}
        <PlainInput bind:input={field} bind:value={() => value, setValue} {label} {attributes} {...handlers} />
      {/if}
    </div>
    {@render options?.()}
    <div class="tools" role="toolbar" aria-label={t.formatting}>
      {#if onfiles}
        <Button kind="plain" small icon={Paperclip} label={t.attachFiles} onclick={() => picker?.click()} />
        <input bind:this={picker} type="file" multiple hidden onchange={picked} />
      {/if}
      <div class="toggle">
        <Button
          kind="plain"
          small
          icon={Type}
          label={t.formatting}
          aria-pressed={formatting}
          onclick={() => (formatting = !formatting)}
        />
      </div>
      <div class={['marks', { formatting }]}>
        <Button kind="plain" small icon={Bold} label={t.bold} {...inline(formats.bold)} />
        <Button kind="plain" small icon={Italic} label={t.italic} {...inline(formats.italic)} />
        <Button kind="plain" small icon={Strikethrough} label={t.struck} {...inline(formats.struck)} />
        <Button kind="plain" small icon={Link} label={t.addLink} onclick={() => format(startLink)} />
        <Button kind="plain" small icon={Code} label={t.code} {...inline(formats.code)} />
        <Button
          kind="plain"
          small
          icon={SquareCode}
          label={t.codeBlock}
          aria-pressed={!!codeBlockAt(value, formatter.caret, formatter.caret)}
          onclick={() => format(toggleFence)}
        />
        <Button
          kind="plain"
          small
          icon={TextQuote}
          label={t.quote}
          aria-pressed={!!line.quote}
          onclick={() => format(toggleQuote)}
        />
        <Button
          kind="plain"
          small
          icon={List}
          label={t.list}
          aria-pressed={!!line.marker && !line.number}
          onclick={() => formatList(false)}
        />
        <Button
          kind="plain"
          small
          icon={ListOrdered}
          label={t.numberedList}
          aria-pressed={!!line.number}
          onclick={() => formatList(true)}
        />
      </div>
      <Button kind="plain" small icon={AtSign} label={t.mention} onclick={() => insert(startMention(beforeCaret()))} />
      <Button
        kind="plain"
        small
        icon={Smile}
        label={t.emoji}
        bind:element={emojiButton}
        aria-haspopup="dialog"
        aria-expanded={picking}
        onclick={() => (picking = !picking)}
      />
      <span class="space"></span>
      {#if tooLong}<span class="count">{t.tooLong(draft.length - limit)}</span>{/if}
      {@render children?.()}
    </div>
  </div>
</div>

{#if picking && emojiButton}
  <EmojiPopover
    anchor={emojiButton}
    onpick={(emoji) => insert(emojiText(emoji, field?.value.slice(0, field.selectionStart) ?? ''))}
    onclose={() => (picking = false)}
  />
{/if}

<style>
  .editor {
    position: relative;
  }

  .frame {
    border: 1px solid var(--edge);
    border-radius: var(--round-large);
    background: var(--page);
  }

  .frame:focus-within {
    border-color: var(--accent);
    box-shadow: 0 0 0 1px var(--accent);
  }

  .frame.bad {
    border-color: var(--bad);
  }

  .draft {
    max-height: min(40dvh, 24rem);
    overflow: auto;
  }

  .tools {
    container-type: inline-size;
    display: flex;
    flex-wrap: wrap;
    justify-content: flex-end;
    align-items: center;
    gap: 1px;
    padding: 0 var(--s1) var(--s1);
  }

  .marks {
    display: flex;
    gap: 1px;
  }

  .space {
    flex: 1;
  }

  .count {
    padding: 0 var(--s2);
    color: var(--bad);
    font-size: var(--small);
  }

  .toggle {
    display: none;
  }

  @container (max-width: 34rem) {
    .toggle {
      display: flex;
    }

    .marks {
      flex: 0 0 100%;
      order: -1;
      min-width: 0;
    }

    /* Narrower buttons take less room than a second row. */
    .marks > :global(button) {
      flex: 0 1 auto;
      min-width: 0;
    }

    .marks:not(.formatting) {
      display: none;
    }
  }

  @media (max-width: 47.99rem) {
    /* Mobile browsers zoom in on inputs with a smaller font. */
    .draft {
      font-size: 1rem;
    }
  }
</style>
