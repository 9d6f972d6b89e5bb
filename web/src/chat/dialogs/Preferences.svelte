<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import Dialog from '../../ui/Dialog.svelte'
  import { language, languages } from '../../ui/language.svelte'
  import { appearance, type Theme } from '../../ui/appearance.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import type { Device, Preferences, Problem, Workspace } from '../model/types'
  import { enableNotifications } from '../notifications'
  import { t } from '../t'
  import { formatShort } from '../time'

  let { workspace, onclose }: { workspace: Workspace; onclose: () => void } = $props()

  const themes = $derived<[Theme, string][]>([
    ['system', t.themeSystem],
    ['light', t.themeLight],
    ['dark', t.themeDark],
  ])

  const supported = 'Notification' in window
  let permission = $state(supported ? Notification.permission : 'denied')

  const { preferences } = $derived(workspace.account)
  const notifying = $derived(preferences.notices === 'mentions' && permission === 'granted')

  let problem = $state('')
  const report = (err: Problem) => void (problem = err.message)

  function set(change: Partial<Preferences>) {
    problem = ''
    return workspace.account.setPreferences(change).catch(report)
  }

  async function notify(input: HTMLInputElement) {
    await (input.checked ? enableNotifications(workspace.account).catch(report) : set({ notices: 'none' }))
    permission = Notification.permission
    input.checked = notifying
  }

  let attempt = $state(0)
  const devices = $derived.by(() => {
    void attempt
    return workspace.devices()
  })

  async function end(device: Device) {
    await workspace.revokeSession(device.id)
    attempt++
  }
</script>

<Dialog title={t.preferences} {onclose}>
  {#if problem}<Notice kind="bad">{problem}</Notice>{/if}
  <section>
    <h3 id="theme">{t.theme}</h3>
    <div class="choice" role="radiogroup" aria-labelledby="theme">
      {#each themes as [value, label] (value)}
        <label>
          <input
            type="radio"
            name="theme"
            checked={appearance.theme === value}
            onchange={() => set({ theme: value })}
          />
          {label}
        </label>
      {/each}
    </div>
  </section>

  <section>
    <label class="line">
      <span>{t.language}</span>
      <select value={language.current} onchange={(event) => set({ language: event.currentTarget.value })}>
        {#each Object.entries(languages) as [code, name] (code)}<option value={code} lang={code}>{name}</option>{/each}
      </select>
    </label>
  </section>

  <section>
    <label class="line">
      <span>{t.enterSends}<small>{t.enterSendsHint}</small></span>
      <input
        type="checkbox"
        role="switch"
        bind:checked={() => preferences.enterSends, (enterSends) => set({ enterSends })}
      />
    </label>
    <label class="line">
      <span>{t.notify}<small>{t.notifyHint}</small></span>
      <input
        type="checkbox"
        role="switch"
        disabled={permission === 'denied'}
        checked={notifying}
        onchange={(event) => notify(event.currentTarget)}
      />
    </label>
    {#if permission === 'denied'}<Notice kind="warn">{supported ? t.notifyDenied : t.notifyMissing}</Notice>{/if}
  </section>

  <section>
    <h3>{t.signedInAt}</h3>
    <p>{t.signedInAs(workspace.me.label, workspace.name)}</p>
    {#await devices}
      <Progress label={t.loading} />
    {:then all}
      <ul>
        {#each all as device (device.id)}
          <li>
            <span class="words">
              <bdi class="cut">{device.name || t.unknownDevice}</bdi>
              <small>{device.here ? t.thisDevice : t.lastSeen(formatShort(device.seen))}</small>
            </span>
            {#if !device.here}
              <Button small aria-label={t.endDevice(device.name)} onclick={() => end(device).catch(report)}>
                {t.signOut}
              </Button>
            {/if}
          </li>
        {/each}
      </ul>
    {:catch err}
      <Notice kind="bad">{err instanceof Error ? err.message : String(err)}</Notice>
    {/await}
  </section>

  <p class="licences"><a href="/licenses.md" target="_blank">{t.licences}</a></p>
</Dialog>

<style>
  section {
    display: grid;
    gap: var(--s2);
    padding: var(--s3) 0;
    border-bottom: 1px solid var(--line);
  }

  h3 {
    font-size: var(--body);
  }

  p,
  small {
    color: var(--quiet);
    font-size: var(--small);
  }

  small {
    display: block;
  }

  .choice {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s2);
  }

  .choice label {
    display: flex;
    flex: 1;
    align-items: center;
    gap: var(--s2);
    min-height: var(--control);
    padding: 0 var(--s3);
    border: 1px solid var(--edge);
    border-radius: var(--round);
    white-space: nowrap;
    cursor: pointer;
  }

  .choice input {
    margin: 0;
  }

  .choice label:has(:checked) {
    border-color: var(--accent);
    background: var(--accent-soft);
  }

  .line {
    display: flex;
    align-items: center;
    justify-content: space-between;
    gap: var(--s4);
    min-height: var(--control);
    cursor: pointer;
  }

  select {
    min-height: var(--control);
    padding: 0 var(--s2);
    border: 1px solid var(--edge);
    border-radius: var(--round);
    background: var(--page);
  }

  [role='switch'] {
    position: relative;
    flex: none;
    width: 2.5rem;
    height: 1.4rem;
    margin: 0;
    border-radius: 1em;
    background: var(--edge);
    appearance: none;
    cursor: pointer;
    transition: background var(--quick);
  }

  [role='switch']::after {
    position: absolute;
    inset-block-start: 0.2rem;
    inset-inline-start: 0.2rem;
    width: 1rem;
    height: 1rem;
    border-radius: 50%;
    background: var(--page);
    transition: inset-inline-start var(--quick);
    content: '';
  }

  [role='switch']:checked {
    background: var(--accent);
  }

  [role='switch']:checked::after {
    inset-inline-start: 1.3rem;
  }

  [role='switch']:disabled {
    opacity: 0.5;
  }

  ul {
    margin: 0;
    padding: 0;
    list-style: none;
  }

  li {
    display: flex;
    align-items: center;
    justify-content: space-between;
    gap: var(--s3);
    min-height: 2.75rem;
  }

  .words {
    display: grid;
    min-width: 0;
  }

  .licences {
    padding-top: var(--s3);
  }
</style>
