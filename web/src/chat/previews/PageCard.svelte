<script lang="ts">
  import Card from './Card.svelte'
  import type { PagePreview } from './pages'
  import { s } from './strings'

  let { preview, onremove }: { preview: PagePreview; onremove?: () => void } = $props()
  const { url, site_name, title, description, image } = $derived(preview)
  // The host is always shown, because a page can claim any name.
  const host = $derived(URL.canParse(url) ? new URL(url).host : '')
</script>

<Card label={s.previewOf(title)} {onremove}>
  <div class="page">
    <div class="words">
      <p class="site cut">
        <bdi>{host}</bdi>{#if site_name}&ensp;·&ensp;<bdi>{site_name}</bdi>{/if}
      </p>
      <a class="clamped" dir="auto" href={url} target="_blank" rel="noopener noreferrer">{title}</a>
      {#if description}<p class="description clamped" dir="auto">{description}</p>{/if}
    </div>
    {#if image}<img src="data:{image.type};base64,{image.data}" width={image.width} height={image.height} alt="" />{/if}
  </div>
</Card>

<style>
  .page {
    display: flex;
    align-items: start;
    gap: var(--s3);
  }

  .words {
    flex: 1;
    min-width: 0;
    overflow-wrap: anywhere;
  }

  .site {
    color: var(--quiet);
    font-size: var(--tiny);
  }

  a {
    font-weight: var(--strong);
  }

  .description {
    font-size: var(--small);
  }

  .clamped {
    display: -webkit-box;
    -webkit-box-orient: vertical;
    -webkit-line-clamp: 3;
    line-clamp: 3;
    overflow: hidden;
  }

  img {
    flex: none;
    max-width: min(7.5rem, 30%);
    height: auto;
    max-height: 5rem;
    border-radius: var(--round);
    object-fit: cover;
  }
</style>
