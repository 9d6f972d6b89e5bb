<script lang="ts">
  import { Paperclip, X } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Icon from '../../ui/Icon.svelte'
  import type { StoredFile } from '../model/file-types'
  import { t } from '../t'

  /** Lists the files of a message that is being edited. */
  let { files, onremove }: { files: readonly StoredFile[]; onremove: (id: string) => void } = $props()
</script>

<!-- The list loads after the editor has scrolled into view. -->
<ul {@attach (list) => void list.scrollIntoView({ block: 'nearest' })}>
  {#each files as { id, name } (id)}
    <li>
      <Icon icon={Paperclip} size={15} />
      <bdi class="cut" title={name}>{name}</bdi>
      <Button kind="plain" small icon={X} label={t.removeFile(name)} onclick={() => onremove(id)} />
    </li>
  {/each}
</ul>

<style>
  ul {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s2);
    margin: 0;
    padding: var(--s2) 0 0;
    scroll-margin: var(--s2);
  }

  li {
    display: flex;
    align-items: center;
    gap: var(--s2);
    max-width: min(100%, 20rem);
    padding-inline-start: var(--s2);
    border: 1px solid var(--line);
    border-radius: var(--round);
    font-size: var(--small);
  }
</style>
