<script lang="ts">
  import type { AuthInfo } from './api'
  import Form from './Form.svelte'
  import { currentPath } from './location'
  import { startSso } from './sso'
  import { s } from './strings'

  let { info, invitation }: { info: AuthInfo; invitation?: string } = $props()
  const only = $derived(info.policy.require_sso)
</script>

<Form
  action={s.continueWith(info.sso_label)}
  kind={only ? 'primary' : 'normal'}
  focus={only}
  onsubmit={() => startSso({ workspace: info.workspace.id, returnTo: currentPath(), invitation })}
/>
