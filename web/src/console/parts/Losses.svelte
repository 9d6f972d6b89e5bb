<script lang="ts">
  import Notice from '../../ui/Notice.svelte'
  import type { ProtectionLoss } from '../api/types'
  import { i18n } from '../strings/i18n.svelte'
  import InlineCode from './InlineCode.svelte'

  /** A warning that lists each protection that a change would lose, with the affected workspaces. */
  let { losses }: { losses: ProtectionLoss[] } = $props()
  const { t, f } = $derived(i18n)
  const slugsShown = 5

  /** The control plane starts each text with the protection's name and a colon. */
  const describe = (text: string) => (t.loss.protections as Record<string, string>)[text.split(':')[0] ?? ''] ?? text

  const groups = $derived(
    Map.groupBy(
      losses.flatMap(({ slug, protections = [] }) =>
        [...new Set(protections.map(describe))].map((text) => ({ slug, text })),
      ),
      (loss) => loss.text,
    ),
  )
</script>

<Notice kind="warn">
  <strong>{t.loss.title}</strong>
  {#each groups as [text, affected] (text)}
    <p class="long">
      {affected
        .slice(0, slugsShown)
        .map((loss) => loss.slug)
        .join(', ')}{affected.length > slugsShown ? ` ${t.change.andMore(f.count(affected.length - slugsShown))}` : ''}:
      <InlineCode {text} />
    </p>
  {/each}
</Notice>
