<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import Field from '../../ui/Field.svelte'
  import { toast } from '../../ui/toasts.svelte'
  import { callText } from '../calls/strings'
  import { toApiError } from '../model/problem'
  import type { Workspace } from '../model/types'
  import Loaded from './Loaded.svelte'
  import { loaded } from './resource.svelte'
  import Section from './Section.svelte'
  import Unsaved from './Unsaved.svelte'

  let { workspace }: { workspace: Workspace } = $props()

  const path = '/api/v1/admin/calls'
  let template = $state('')
  let error = $state('')
  let busy = $state(false)

  const settings = loaded(async () => {
    template = (await workspace.api.get<{ link_template: string }>(path)).link_template
    workspace.callsOff = !template
    return template
  })

  async function save(event: SubmitEvent) {
    event.preventDefault()
    busy = true
    error = ''
    try {
      await workspace.api.call('PUT', path, { body: { link_template: template } })
      settings.value = template
      workspace.callsOff = !template.trim()
      toast(workspace.callsOff ? callText.turnedOff : callText.saved)
    } catch (err) {
      error = toApiError(err).message
    } finally {
      busy = false
    }
  }
</script>

<Section title={callText.calls} hint={callText.about}>
  <Loaded resource={settings}>
    <form onsubmit={save}>
      <Field
        label={callText.template}
        hint={callText.templateHint}
        {error}
        bind:value={template}
        inputmode="url"
        autocapitalize="off"
        spellcheck={false}
      />
      <div><Button type="submit" {busy}>{callText.save}</Button></div>
      {#if template !== settings.value}<Unsaved />{/if}
    </form>
  </Loaded>
</Section>

<style>
  form {
    display: grid;
    gap: var(--s3);
  }
</style>
