<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import Dialog from '../../ui/Dialog.svelte'
  import { language, languages } from '../../ui/language.svelte'
  import { appearance, type Theme } from '../../ui/appearance.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import Switch from '../../ui/Switch.svelte'
  import Security from '../auth/Security.svelte'
  import type { Device, Preferences, Problem, Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { s } from '../sidebar/strings'
  import { playSound } from '../sound'
  import { t } from '../t'
  import { formatShort } from '../time'
  import PersonalExport from './PersonalExport.svelte'

  let { workspace, onclose }: { workspace: Workspace; onclose: () => void } = $props()
  const nav = getNavigation()

  const themes = $derived<[Theme, string][]>([
    ['system', t.themeSystem],
    ['light', t.themeLight],
    ['dark', t.themeDark],
  ])

  const { preferences } = $derived(workspace.account)

  let problem = $state('')
  const report = (err: Problem) => void (problem = err.message)

  function set(change: Partial<Preferences>) {
    problem = ''
    return workspace.account.setPreferences(change).catch(report)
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
    <Switch
      label={t.enterSends}
      hint={t.enterSendsHint}
      checked={preferences.enterSends}
      onchange={(enterSends) => set({ enterSends })}
    />
    <Switch
      label={s.plainText}
      hint={s.plainTextHint}
      checked={preferences.plainText ?? false}
      onchange={(plainText) => set({ plainText })}
    />
    <Switch
      label={s.sound}
      hint={s.soundHint}
      checked={preferences.sound ?? false}
      onchange={(sound) => {
        if (sound) playSound()
        return set({ sound })
      }}
    />
    <div class="line">
      <span>{t.notify}<small>{t.notifyHint}</small></span>
      <Button small aria-label={t.notificationSettings} onclick={() => (nav.dialog = 'notifications')}>
        {t.settings}
      </Button>
    </div>
  </section>

  <section><PersonalExport {workspace} /></section>

  <!-- These sections grow when they have loaded, which would move a button below them during a click. -->
  <section><Security {workspace} onchange={() => attempt++} /></section>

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
  }

  select {
    min-height: var(--control);
    padding: 0 var(--s2);
    border: 1px solid var(--edge);
    border-radius: var(--round);
    background: var(--page);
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
