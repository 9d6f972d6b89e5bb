<script lang="ts" module>
  /** Loads with the first file that needs it. Later rows then have their final height when they are mounted. */
  let MediaCard = $state.raw<typeof import('./media/MediaCard.svelte').default>()

  async function loadMediaCard() {
    MediaCard ??= (await import('./media/MediaCard.svelte')).default
  }
</script>

<script lang="ts">
  import { ImageOff } from 'lucide'
  import Icon from '../../ui/Icon.svelte'
  import type { StoredFile } from '../model/file-types'
  import type { Message } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import FileCard from './FileCard.svelte'
  import { previewOf, showsInline } from './format'
  import { mayBeAnimated, playsInline } from './motion'
  import Picture from './Picture.svelte'

  /** `compact` shows images as cards, for feeds and search results. */
  let { message, compact = false }: { message: Pick<Message, 'files' | 'rich'>; compact?: boolean } = $props()
  const nav = getNavigation()

  /** The references of a bot's image blocks, which show their files themselves. */
  const inBlocks = $derived(
    JSON.stringify(message.rich ?? '')
      .match(/"slack_file":\{.*?\}/g)
      ?.join() ?? '',
  )
  const images = $derived(
    compact ? [] : message.files.filter((file) => showsInline(file) && !inBlocks.includes(file.id)),
  )
  const cards = $derived(message.files.filter((file) => compact || !showsInline(file)))
  const previewed = $derived(compact ? [] : cards.filter(previewOf))

  $effect(() => {
    if (previewed.length > 0) loadMediaCard().catch(() => undefined) // the plain cards remain
  })

  /** Returns the displayed size in pixels. Extreme shapes are cropped, and several images have the same height. */
  function box({ width = 1, height = 1 }: StoredFile) {
    const [widthMax, heightMax, sideMin] = images.length > 1 ? [240, 140, 140] : [400, 300, 48]
    const scale = Math.min(1, widthMax / width, heightMax / height)
    return [width, height].map((side) => Math.max(sideMin, Math.round(side * scale)))
  }

  function view(file: StoredFile) {
    // The viewer can outlive this row, so it must not read the component's props.
    const source = message
    nav.overlay = { kind: 'viewer', fileId: file.id, files: () => source.files }
  }
</script>

{#if images.length > 0}
  <div class="images">
    {#each images as file (file.id)}
      {const size = $derived(box(file))}
      {const still = $derived(!playsInline(file))}
      <button
        class="bare"
        style:width="{size[0]}px"
        style:aspect-ratio="{size[0]} / {size[1]}"
        title={file.name}
        aria-label={t.viewImage(file.name)}
        aria-haspopup="dialog"
        onclick={() => view(file)}
      >
        <Picture fileId={file.id} variant={still ? 'thumbnail' : 'content'}>
          {#snippet fallback()}<Icon icon={ImageOff} size={24} />{/snippet}
        </Picture>
        {#if still && mayBeAnimated(file) && nav.workspace}
          {#await import('./media/AnimationBadge.svelte') then { default: Badge }}<Badge
              workspace={nav.workspace}
              {file}
            />{/await}
        {/if}
      </button>
    {/each}
  </div>
{/if}
{#if cards.length > 0}
  <div class="cards">
    {#each cards as file (file.id)}
      {#snippet card()}<FileCard {file} onview={() => view(file)} />{/snippet}
      {#if MediaCard && nav.workspace && previewed.includes(file)}
        <MediaCard workspace={nav.workspace} {file} children={card} />
      {:else}
        {@render card()}
      {/if}
    {/each}
  </div>
{/if}

<style>
  div {
    display: flex;
    flex-wrap: wrap;
    align-items: start;
    gap: var(--s2);
    padding: var(--s1) 0;
  }

  button {
    position: relative;
    display: grid;
    place-items: center;
    max-width: 100%;
    border-radius: var(--round-large);
    background: var(--side);
    box-shadow: 0 0 0 1px var(--line);
    color: var(--quiet);
    cursor: zoom-in;
  }

  .cards > :global(*) {
    flex: 0 1 22rem;
  }
</style>
