<script lang="ts">
  import Field from '../../ui/Field.svelte'
  import { ApiError } from '../model/problem'
  import { parseRoute } from '../route'
  import { t } from '../t'
  import { authInfo, type AuthInfo } from './api'
  import Form from './Form.svelte'
  import { screenOf } from './location'
  import { s } from './strings'

  /** Asks for a workspace. It also accepts a URL of the workspace, an invitation or a sign-in link. */
  let { onchoose }: { onchoose: (info: AuthInfo) => void } = $props()
  let entered = $state('')

  async function choose() {
    const url = URL.canParse(entered.trim()) ? new URL(entered.trim()) : undefined
    if (url?.hash && screenOf(url)) return void (location.hash = url.hash)
    const slug = (url ? parseRoute(url).slug : entered.trim().replace(/\s+/g, '-')).toLowerCase()
    const info = /^[\w-]+$/.test(slug) ? await authInfo(slug) : undefined
    if (!info) throw new ApiError('not_found', s.noWorkspace, 'workspace')
    onchoose(info)
  }
</script>

<h1>{t.welcome}</h1>
<Form action={t.open} onsubmit={choose}>
  {#snippet children(errorOf)}
    <Field
      label={s.workspace}
      name="workspace"
      hint={s.workspaceHint}
      autocapitalize="none"
      spellcheck={false}
      dir="ltr"
      required
      error={errorOf('workspace')}
      bind:value={entered}
    />
  {/snippet}
</Form>
