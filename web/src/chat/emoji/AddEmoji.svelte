<script lang="ts">
  import Field from '../../ui/Field.svelte'
  import FormDialog from '../../ui/FormDialog.svelte'
  import { imageTypes } from '../model/files'
  import { nameOf } from './api'
  import { s } from './strings'

  let { add, onclose }: { add: (name: string, image: File) => Promise<void>; onclose: () => void } = $props()
  const id = $props.id()

  let name = $state('')
  let image = $state.raw<File>()

  function picked({ currentTarget: input }: { currentTarget: HTMLInputElement }) {
    const typed = name !== nameOf(image?.name ?? '')
    image = input.files?.[0]
    if (!name || !typed) name = nameOf(image?.name ?? '')
  }

  async function submit() {
    if (image) await add(name, image)
  }
</script>

<FormDialog title={s.add} action={s.add} disabled={!image || !name.trim()} onsubmit={submit} {onclose}>
  <div>
    <label for={id}>{s.image}</label>
    <!-- svelte-ignore a11y_autofocus (it is the first field of a modal dialog) -->
    <input {id} type="file" accept={imageTypes.join()} autofocus aria-describedby="{id}-hint" onchange={picked} />
    <p id="{id}-hint">{s.imageHint}</p>
  </div>
  <Field label={s.name} hint={s.nameHint} autocapitalize="off" bind:value={name} />
</FormDialog>

<style>
  div {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s1);
  }

  label {
    font-weight: var(--strong);
  }

  input::file-selector-button {
    min-height: var(--control);
    margin-inline-end: var(--s3);
    padding: 0 var(--s3);
    border: 1px solid var(--edge);
    border-radius: var(--round);
    background: var(--page);
    color: inherit;
    font: inherit;
  }

  p {
    color: var(--quiet);
    font-size: var(--small);
  }
</style>
