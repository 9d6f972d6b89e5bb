<script lang="ts">
  import { t } from '../../t'
  import { a } from '../strings'
  import type { App } from './api'

  /** Shows what an app can do, and where Parley sends its requests. */
  let { app }: { app: App } = $props()

  const rows = $derived.by(() => {
    const { name, socket_mode, events = [], commands = [], shortcuts = [], ...s } = app.settings
    const urls = new Set([s.events_url, s.interactions_url, s.options_url, ...commands.map((c) => c.url)])
    return [
      [t.name, name],
      [a.scopes, app.scopes.join(', ')],
      [a.appEvents, events.join(', ')],
      [a.commands, commands.map((c) => `/${c.name}`).join(', ')],
      [a.appShortcuts, shortcuts.map((shortcut) => shortcut.name).join(', ')],
      [a.appDelivery, socket_mode ? 'Socket Mode' : [...urls].filter(Boolean).join('\n')],
    ].filter(([, value]) => value)
  })
</script>

<dl>
  {#each rows as [label, value] (label)}
    <dt>{label}</dt>
    <dd><bdi>{value}</bdi></dd>
  {/each}
</dl>

<style>
  dl {
    display: grid;
    grid-template-columns: auto minmax(0, 1fr);
    gap: var(--s1) var(--s3);
    margin: 0;
  }

  dt {
    color: var(--quiet);
  }

  dd {
    margin: 0;
    overflow-wrap: anywhere;
    white-space: pre-line;
  }
</style>
