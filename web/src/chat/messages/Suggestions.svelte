<script lang="ts">
  import Avatar from '../Avatar.svelte'
  import Emoji from '../emoji/Emoji.svelte'
  import type { Workspace } from '../model/types'
  import { t } from '../t'
  import type { Suggestion } from './complete'

  interface Props {
    /** The prefix of the element IDs that the input's ARIA attributes refer to. */
    id: string
    workspace: Workspace
    suggestions: readonly Suggestion[]
    chosen: number
    onpick: (choice: Suggestion) => void
  }

  let { id, workspace, suggestions, chosen, onpick }: Props = $props()

  /** Opens the list below an editor in a dialog or in the upper half of the window, where it would be clipped. */
  function place(list: HTMLElement) {
    const editor = list.parentElement?.getBoundingClientRect()
    if (list.closest('dialog') || (editor && editor.top < innerHeight - editor.bottom))
      list.style.insetBlock = 'calc(100% + 4px) auto'
  }
</script>

<div
  class="choices"
  {@attach place}
  role="listbox"
  tabindex="0"
  id="{id}-choices"
  aria-label={t.suggestions}
  onpointerdown={(event) => event.preventDefault()}
>
  {#each suggestions as choice, i (choice.id)}
    <!-- Focus stays in the input, which handles keyboard selection. -->
    <!-- svelte-ignore a11y_click_events_have_key_events -->
    <div
      role="option"
      tabindex="-1"
      id="{id}-{i}"
      aria-selected={i === chosen}
      {@attach (option) => void (i === chosen && option.scrollIntoView({ block: 'nearest' }))}
      onclick={() => onpick(choice)}
    >
      {#if choice.userId}<Avatar user={workspace.user(choice.userId)} size={22} presence />{/if}
      {#if choice.emoji}<span class="symbol"><Emoji name={choice.emoji} fallback="" /></span>{/if}
      <bdi class="cut">{choice.label}</bdi>
      {#if choice.about}<bdi class="about cut">{choice.about}</bdi>{/if}
      {#if choice.nonMember}<small>{t.notInChannel}</small>{/if}
    </div>
  {/each}
</div>

<style>
  .choices {
    position: absolute;
    z-index: 2;
    inset: auto 0 calc(100% + var(--s1));
    max-height: min(20rem, 45dvh);
    overflow-y: auto;
    padding: var(--s1);
    border-radius: var(--round-large);
    background: var(--raised);
    box-shadow: var(--shadow);
  }

  [role='option'] {
    display: flex;
    align-items: center;
    gap: var(--s2);
    min-height: 2.25rem;
    padding: 0 var(--s2);
    border-radius: var(--round);
    cursor: pointer;
  }

  [role='option']:hover {
    background: var(--hover);
  }

  [role='option'][aria-selected='true'] {
    background: var(--selected);
  }

  .symbol {
    width: 22px;
    font-size: 1.2rem;
    text-align: center;
  }

  .about {
    color: var(--quiet);
    font-size: var(--small);
  }

  small {
    flex: none;
    margin-inline-start: auto;
    color: var(--quiet);
    font-size: var(--tiny);
  }
</style>
