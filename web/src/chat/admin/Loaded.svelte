<script lang="ts" generics="T">
  import type { Snippet } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { t } from '../t'
  import type { Resource } from './resource.svelte'

  /** Renders a resource's value, or else its error or a progress bar. */
  let { resource, children }: { resource: Resource<T>; children: Snippet<[T]> } = $props()
</script>

{#if resource.problem}
  <Notice kind="bad">
    {resource.problem}
    {#snippet actions()}<Button small onclick={resource.load}>{t.tryAgain}</Button>{/snippet}
  </Notice>
{:else if resource.value !== undefined}
  {@render children(resource.value)}
{:else}
  <Progress label={t.loading} />
{/if}
