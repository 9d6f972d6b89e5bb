<script lang="ts">
  import { tick } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import EmojiView from '../emoji/Emoji.svelte'
  import { frequentEmoji } from '../emoji/frequent.svelte'
  import { asChoice, findEmoji } from '../emoji/lookup'
  import { isComposing } from '../keyboard'
  import { may } from '../model/permissions'
  import type { Emoji } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { s } from '../sidebar/strings'
  import { t } from '../t'
  import VirtualList from '../VirtualList.svelte'

  let { onpick }: { onpick: (emoji: Emoji) => void } = $props()
  const nav = getNavigation()

  let query = $state('')
  let shown = $state.raw<Emoji>()
  /** A workspace can have thousands of custom emoji, which would bury the standard ones. */
  let customMax = $state(32)

  const custom = $derived(nav.workspace?.emoji?.all ?? [])
  const customGroup = $derived({ name: t.customEmoji, emoji: custom.slice(0, customMax).map(asChoice) })
  const frequent = $derived({
    name: t.frequentEmoji,
    emoji: frequentEmoji(nav.app, nav.workspace, 16).map((name): Emoji => {
      const symbol = nav.app.emoji.symbol(name)
      return symbol ? { name, symbol } : asChoice({ name })
    }),
  })
  const standard = $derived(nav.app.emoji.groups)
  const categories = $derived([
    ...(standard.length > 0 ? [frequent] : []),
    ...(custom.length > 0 ? [customGroup] : []),
    ...standard,
  ])
  const groups = $derived(
    query.trim() ? [{ name: t.found, emoji: findEmoji(nav.app, nav.workspace, query, 80) }] : categories,
  )

  const tone = $derived(nav.workspace?.account.preferences.skinTone ?? 1)
  const hands = ['✋', '✋🏻', '✋🏼', '✋🏽', '✋🏾', '✋🏿']

  /** Applies the user's skin tone, if the emoji has such a form. */
  function withTone(emoji: Emoji): Emoji {
    const name = `${emoji.name}::skin-tone-${tone}`
    const symbol = tone > 1 && !emoji.custom && !emoji.name.includes(':') && nav.app.emoji.symbol(name)
    return symbol ? { name, symbol } : emoji
  }

  function setTone(skinTone: number) {
    if (nav.workspace) toastOnError(nav.workspace.account.setPreferences({ skinTone }))
  }

  const columns = 8
  const rowsOf = (emoji: readonly Emoji[]) =>
    Array.from({ length: Math.ceil(emoji.length / columns) }, (_, i) => emoji.slice(i * columns, (i + 1) * columns))

  let list = $state<HTMLElement>()

  async function showCategory(index: number) {
    query = ''
    await tick()
    list?.children[index]?.scrollIntoView({ block: 'start' })
  }

  /** Handles arrow key navigation by visual row and column. The whole grid is a single tab stop. */
  function onKeydown(event: KeyboardEvent & { currentTarget: HTMLElement }) {
    if (isComposing(event) || event.target instanceof HTMLSelectElement) return
    const all = [...event.currentTarget.querySelectorAll<HTMLElement>('.grid button')]
    const at = all.indexOf(event.target as HTMLElement)
    const step = { ArrowRight: 1, ArrowLeft: -1 }[event.key]
    let next = step && at >= 0 ? all[at + step] : undefined
    if (event.key === 'ArrowDown' || event.key === 'ArrowUp')
      next = verticalNeighbor(all, at, event.key === 'ArrowDown')
    if (event.key === 'ArrowUp' && at >= 0 && !next) next = field
    if (event.key === 'Enter' && event.target === field) all[0]?.click()
    else if (next) next.focus()
    else return
    event.preventDefault()
  }

  function verticalNeighbor(all: HTMLElement[], at: number, down: boolean) {
    const own = all[at]?.getBoundingClientRect()
    if (!own) return down ? all[0] : undefined
    const inSameColumn = (button: HTMLElement) => {
      const other = button.getBoundingClientRect()
      return (down ? other.top > own.top : other.top < own.top) && Math.abs(other.left - own.left) < 4
    }
    return down ? all.slice(at).find(inSameColumn) : all.slice(0, at).findLast(inSameColumn)
  }

  let field = $state<HTMLInputElement>()
</script>

<!-- svelte-ignore a11y_no_static_element_interactions -->
<div class="picker" onkeydown={onKeydown}>
  <input bind:this={field} bind:value={query} type="search" placeholder={t.searchEmoji} aria-label={t.searchEmoji} />
  <div class="categories" role="group" aria-label={s.categories}>
    {#each categories as group, i (group.name)}
      {const name = $derived(t.emojiGroups[group.name] ?? group.name)}
      <button type="button" aria-label={name} title={name} onclick={() => showCategory(i)}>
        {group === frequent ? '🕘' : group === customGroup ? '⭐' : group.emoji[0]?.symbol}
      </button>
    {/each}
  </div>
  <div class="groups" bind:this={list}>
    {#each groups as group (group.name)}
      {#if group.emoji.length > 0}<div>
          <h2>{t.emojiGroups[group.name] ?? group.name}</h2>
          <VirtualList items={rowsOf(group.emoji)} key={([first]) => `:${first?.name}:`} rowRem={2.4}>
            {#snippet row(emoji)}
              <div class="grid" style:--columns={columns}>
                {#each emoji as base (base.name)}
                  {const one = $derived(group === frequent ? base : withTone(base))}
                  <button
                    type="button"
                    tabindex={group === groups[0] && base === group.emoji[0] ? 0 : -1}
                    aria-label={one.name.replaceAll('_', ' ')}
                    onclick={() => onpick(one)}
                    onpointerenter={() => (shown = one)}
                    onfocus={() => (shown = one)}
                  >
                    {#if one.custom}<EmojiView name={one.name} fallback="" />{:else}{one.symbol}{/if}
                  </button>
                {/each}
              </div>
            {/snippet}
          </VirtualList>
          {#if group === customGroup && custom.length > customMax}
            <Button small kind="plain" onclick={() => (customMax += 160)}>
              {t.moreEmoji(custom.length - customMax)}
            </Button>
          {/if}
        </div>{/if}
    {:else}
      <p>{t.loading}</p>
    {/each}
    {#if query.trim() && groups[0]?.emoji.length === 0}<p>{t.nothingFound}</p>{/if}
  </div>
  <div class="footer">
    <span class="cut">{shown ? `${shown.custom ? '' : shown.symbol} :${shown.name}:` : ''}</span>
    <select aria-label={s.skinTone} value={tone} onchange={(event) => setTone(Number(event.currentTarget.value))}>
      {#each hands as hand, i (hand)}<option value={i + 1} aria-label={s.skinTones[i]}>{hand}</option>{/each}
    </select>
    {#if nav.workspace?.emoji && may(nav.workspace, 'manage_emoji')}
      <Button small aria-haspopup="dialog" onclick={() => (nav.overlay = { kind: 'emoji' })}>{t.manageEmoji}</Button>
    {/if}
  </div>
</div>

<style>
  .picker {
    display: flex;
    flex-direction: column;
    width: min(22rem, calc(100vw - 16px));
    height: min(27rem, calc(100dvh - 16px));
  }

  input {
    flex: none;
    min-height: var(--control);
    margin: var(--s2);
    padding: 0 var(--s3);
    border: 1px solid var(--edge);
    border-radius: var(--round);
    background: var(--page);
  }

  .categories {
    display: flex;
    flex: none;
    padding: 0 var(--s2) var(--s1);
    border-bottom: 1px solid var(--line);
  }

  .categories > button {
    flex: 1;
    height: calc(var(--control) - 0.25rem);
    font-size: var(--body);
  }

  select {
    min-height: calc(var(--control) - 0.5rem);
    margin-inline-start: auto;
    border: 0;
    background: var(--raised);
    font-size: var(--large);
  }

  .groups {
    flex: 1;
    padding: 0 var(--s2);
    overflow: auto;
  }

  h2 {
    position: sticky;
    top: 0;
    z-index: 1;
    padding: var(--s1);
    background: var(--raised);
    color: var(--quiet);
    font-size: var(--tiny);
  }

  .grid {
    display: grid;
    grid-template-columns: repeat(var(--columns), minmax(0, 1fr));
  }

  button {
    height: 2.4rem;
    padding: 0;
    border: 0;
    border-radius: var(--round);
    background: none;
    font-size: 1.4rem;
    line-height: 1;
    cursor: pointer;
  }

  button:hover,
  button:focus-visible {
    background: var(--selected);
  }

  p {
    padding: var(--s3);
    color: var(--quiet);
  }

  .footer {
    display: flex;
    flex: none;
    align-items: center;
    justify-content: space-between;
    gap: var(--s2);
    min-height: 2.2rem;
    padding: var(--s1) var(--s2) var(--s1) var(--s3);
    color: var(--quiet);
    border-top: 1px solid var(--line);
    font-size: var(--small);
  }
</style>
