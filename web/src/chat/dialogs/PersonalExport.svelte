<script lang="ts">
  import { Download } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Notice from '../../ui/Notice.svelte'
  import { toApiError } from '../model/problem'
  import type { Workspace } from '../model/types'
  import { s } from './export-strings'

  let { workspace }: { workspace: Workspace } = $props()

  const timeoutMs = 30_000

  let busy = $state(false)
  let started = $state(false)
  let problem = $state('')

  async function download() {
    busy = true
    started = false
    problem = ''
    try {
      const { download_path } = await workspace.api.post<{ download_path: string }>('/api/v1/users/me/exports')
      const href = `${download_path}?session=${encodeURIComponent(workspace.session)}`
      // With a link, the browser streams the archive to disk, but does not tell the page about a refusal.
      const check = await fetch(href, { method: 'HEAD', signal: AbortSignal.timeout(timeoutMs) }).catch(() => undefined)
      started = check?.ok ?? false
      if (started) Object.assign(document.createElement('a'), { href, download: '' }).click()
      else problem = check?.status === 429 ? s.busy : s.failed
    } catch (err) {
      problem = toApiError(err).message
    }
    busy = false
  }
</script>

<h3>{s.title}</h3>
<p>{s.hint}</p>
<div><Button small icon={Download} {busy} onclick={download}>{s.download}</Button></div>
{#if problem || started}
  <div {@attach (element) => void element.scrollIntoView({ block: 'nearest' })}>
    {#if problem}<Notice kind="bad">{problem}</Notice>{:else}<Notice>{s.started}</Notice>{/if}
  </div>
{/if}

<style>
  h3 {
    font-size: var(--body);
  }

  p {
    color: var(--quiet);
    font-size: var(--small);
  }
</style>
