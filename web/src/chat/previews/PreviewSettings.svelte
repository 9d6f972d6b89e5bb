<script lang="ts">
  import Switch from '../../ui/Switch.svelte'
  import { toast } from '../../ui/toasts.svelte'
  import Loaded from '../admin/Loaded.svelte'
  import { loaded } from '../admin/resource.svelte'
  import Section from '../admin/Section.svelte'
  import type { Problem, Workspace } from '../model/types'
  import { s } from './strings'

  interface Settings {
    enabled: boolean
    available: boolean
  }

  /** The section of the admin settings page that turns link previews on or off. */
  let { workspace }: { workspace: Workspace } = $props()

  const path = '/api/v1/admin/link_previews'
  const settings = loaded(() => workspace.api.get<Settings>(path))

  const setEnabled = (enabled: boolean) =>
    workspace.api.call<Settings>('PUT', path, { body: { enabled } }).then(
      (saved) => (settings.value = saved),
      (err: Problem) => toast(err.message, { bad: true }),
    )
</script>

<Section title={s.linkPreviews}>
  <Loaded resource={settings}>
    {#snippet children({ enabled, available })}
      <Switch
        label={s.showPreviews}
        hint={available ? s.showPreviewsHint : s.previewsUnavailable}
        checked={enabled && available}
        disabled={!available}
        onchange={setEnabled}
      />
    {/snippet}
  </Loaded>
</Section>
