<script lang="ts">
  import { Plus, Trash2 } from 'lucide'
  import { onDestroy } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Dialog from '../../ui/Dialog.svelte'
  import Field from '../../ui/Field.svelte'
  import FormDialog from '../../ui/FormDialog.svelte'
  import Notice from '../../ui/Notice.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import type { CustomEmoji, CustomEmojiTable } from '../model/emoji-types'
  import type { Problem, Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import AddEmoji from './AddEmoji.svelte'
  import { EmojiApi } from './api'
  import Emoji from './Emoji.svelte'
  import { EmojiImport } from './import.svelte'
  import ImportReport from './ImportReport.svelte'
  import { s } from './strings'

  interface Props {
    workspace: Workspace
    table: CustomEmojiTable
    onclose: () => void
  }

  let { workspace, table, onclose }: Props = $props()
  const nav = getNavigation()

  const rowsMax = 50
  const api = $derived(new EmojiApi(workspace.api, table))

  let query = $state('')
  let adding = $state(false)
  let alias = $state<{ name: string; target: string }>()
  let deleting = $state('')
  let job = $state.raw<EmojiImport>()
  let filesInput = $state<HTMLInputElement>()
  let folderInput = $state<HTMLInputElement>()

  const busy = $derived(job?.running ?? false)
  const want = $derived(query.replaceAll(':', '').trim().toLowerCase())
  const found = $derived(table.all?.filter((e) => e.name.includes(want)))

  onDestroy(() => job?.cancel())

  function about({ alias_for, creator_id }: CustomEmoji) {
    if (alias_for) return s.aliasFor(alias_for)
    return creator_id ? s.addedBy(workspace.user(creator_id).label) : ''
  }

  async function change(request: Promise<void>) {
    await request
    table.refresh()
  }

  async function importFiles(input: HTMLInputElement) {
    const files = [...(input.files ?? [])]
    input.value = ''
    if (files.length === 0) return
    await Promise.all([table.load(), nav.app.emoji.load()])
    job = new EmojiImport(api, new Set(table.all?.map((e) => e.name)), (name) => !!nav.app.emoji.symbol(name))
    await change(job.run(files))
  }

  const onchange = (event: { currentTarget: HTMLInputElement }) => toastOnError(importFiles(event.currentTarget))
</script>

<Dialog title={s.title} wide dismissible={!busy} {onclose}>
  <div class="stack">
    <div class="actions">
      <Button kind="primary" icon={Plus} autofocus onclick={() => (adding = true)}>{s.add}</Button>
      <Button onclick={() => (alias = { name: '', target: '' })}>{s.addAlias}</Button>
      <Button {busy} onclick={() => filesInput?.click()}>{s.importFiles}</Button>
      <Button {busy} onclick={() => folderInput?.click()}>{s.importFolder}</Button>
      <input bind:this={filesInput} type="file" multiple hidden {onchange} />
      <input bind:this={folderInput} type="file" webkitdirectory hidden {onchange} />
    </div>
    {#if job}<ImportReport {job} />{:else}<p class="quiet">{s.importHint}</p>{/if}
    <!-- The list would reload throughout an import. -->
    {#if !busy}
      {#if !found}
        {#await table.load()}
          <p class="quiet">{t.loading}</p>
        {:catch problem}
          <Notice kind="bad">{(problem as Problem).message}</Notice>
        {/await}
      {:else if table.all?.length === 0}
        <p>{s.none}</p>
      {:else}
        <Field label={s.search} type="search" bind:value={query} />
        <ul aria-label={s.title}>
          {#each found.slice(0, rowsMax) as emoji (emoji.name)}
            <li>
              <span class="symbol" aria-hidden="true"><Emoji name={emoji.name} fallback="" /></span>
              <span class="words">
                <span class="cut">:{emoji.name}:</span>
                <bdi class="quiet cut">{about(emoji)}</bdi>
              </span>
              {#if workspace.me.admin || emoji.creator_id === workspace.me.id}
                <Button
                  kind="plain"
                  icon={Trash2}
                  label={s.deleteNamed(emoji.name)}
                  onclick={() => (deleting = emoji.name)}
                />
              {/if}
            </li>
          {/each}
        </ul>
        {#if found.length > rowsMax}<p class="quiet">{s.shown(rowsMax, found.length)}</p>{/if}
        {#if found.length === 0}<p role="status">{t.nothingFound}</p>{/if}
      {/if}
    {/if}
  </div>
</Dialog>

{#if adding}
  <AddEmoji add={(name, image) => change(api.add(name, image))} onclose={() => (adding = false)} />
{:else if alias}
  {const { name, target } = $derived(alias)}
  <FormDialog
    title={s.addAlias}
    action={s.addAlias}
    disabled={!name.trim() || !target.trim()}
    onsubmit={() => change(api.alias(name, target))}
    onclose={() => (alias = undefined)}
  >
    <Field label={s.existing} hint={s.existingHint} autofocus autocapitalize="off" bind:value={alias.target} />
    <Field label={s.name} hint={s.nameHint} autocapitalize="off" bind:value={alias.name} />
  </FormDialog>
{:else if deleting}
  <FormDialog
    title={s.deleteNamed(deleting)}
    action={s.delete}
    danger
    onsubmit={() => change(api.delete(deleting))}
    onclose={() => (deleting = '')}
  >
    <p>{s.deleteText}</p>
  </FormDialog>
{/if}

<style>
  .stack {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s3);
  }

  .actions {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s2);
    padding-top: var(--s1); /* room for the focus ring */
  }

  .quiet {
    color: var(--quiet);
    font-size: var(--small);
  }

  ul {
    margin: 0;
    padding: 0;
    list-style: none;
  }

  li {
    display: flex;
    align-items: center;
    gap: var(--s3);
    min-height: 3.25rem;
  }

  li + li {
    border-top: 1px solid var(--line);
  }

  .symbol {
    flex: none;
    width: 2rem;
    font-size: 1.5rem;
    text-align: center;
  }

  .words {
    display: grid;
    flex: 1;
    min-width: 0;
    line-height: 1.35;
  }
</style>
