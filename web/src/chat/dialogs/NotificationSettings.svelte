<script lang="ts">
  import { BellRing } from 'lucide'
  import { onDestroy } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Dialog from '../../ui/Dialog.svelte'
  import Field from '../../ui/Field.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import Select from '../../ui/Select.svelte'
  import Switch from '../../ui/Switch.svelte'
  import { toast } from '../../ui/toasts.svelte'
  import type { Delivery, NotificationChoices, PushDevice } from '../model/policy-types'
  import type { Problem, Workspace } from '../model/types'
  import { disableNotifications, enableNotifications, isEnabled } from '../notifications'
  import { deviceId, subscribe } from '../push'
  import { t } from '../t'
  import { formatShort } from '../time'
  import Deliveries from './Deliveries.svelte'

  let { workspace, onclose }: { workspace: Workspace; onclose: () => void } = $props()

  const { notifications } = $derived(workspace)
  const { settings } = $derived(notifications)
  const supported = 'Notification' in window

  let problem = $state('')
  let closed = false
  const report = ({ message }: Problem) => void (closed ? toast(message, { bad: true }) : (problem = message))

  let browser = $state.raw(browserState())
  let devices = $state.raw<readonly PushDevice[]>([])
  let deliveries = $state.raw<readonly Delivery[]>()
  let testing = $state(false)
  let switching = $state(false)
  let level = $derived(settings?.level ?? 'mentions')
  const savedKeywords = $derived(settings?.keywords.join(', ') ?? '')
  let keywords = $derived(savedKeywords)

  function browserState() {
    const blocked = !supported || Notification.permission === 'denied'
    return { blocked, enabled: isEnabled(workspace), deviceId: deviceId(workspace) }
  }

  /** Runs a change, and then shows the current devices. */
  async function run(change?: Promise<unknown>) {
    problem = ''
    await change?.catch(report)
    browser = browserState()
    devices = (await notifications.devices().catch(report)) ?? devices
  }

  const load = () => run(notifications.load())
  void load()

  async function update(change: Partial<NotificationChoices>) {
    problem = ''
    await notifications.update(change).catch(report)
    level = settings?.level ?? level
  }

  async function saveKeywords() {
    const list = [...new Set(keywords.split(/[,，、،]/).map((word) => word.trim()))].filter(Boolean)
    if (list.join(', ') !== savedKeywords) await update({ keywords: list })
  }

  async function toggle(on: boolean) {
    switching = true
    await run(on ? enableNotifications(workspace) : disableNotifications(workspace))
    switching = false
  }

  async function sendTest() {
    testing = true
    deliveries = undefined
    await run(notifications.sendTest().then((result) => (deliveries = result)))
    testing = false
  }

  // Escape and the Back button close the dialog without a change event.
  onDestroy(() => {
    closed = true
    void saveKeywords()
  })

  const emailHint = $derived(
    !settings?.emailAvailable
      ? t.emailUnavailable
      : settings.emailAddress
        ? t.emailHint(settings.emailAddress)
        : t.emailNoAddress,
  )
</script>

<Dialog title={t.notify} {onclose}>
  {#if problem}
    <div {@attach (element) => void element.scrollIntoView({ block: 'nearest' })}>
      <Notice kind="bad">
        {problem}
        {#snippet actions()}{#if !settings}<Button small onclick={load}>{t.tryAgain}</Button>{/if}{/snippet}
      </Notice>
    </div>
  {/if}
  <section>
    <Switch
      label={t.notifyHere}
      hint={t.notifyHereHint}
      checked={browser.enabled}
      disabled={browser.blocked}
      onchange={toggle}
    />
    {#if browser.blocked}
      <Notice kind="warn">{supported ? t.notifyDenied : t.notifyMissing}</Notice>
    {:else if browser.enabled && !browser.deviceId && !switching}
      <Notice kind="warn">
        {t.pushMissing}
        {#snippet actions()}<Button small onclick={() => run(subscribe(workspace))}>{t.tryAgain}</Button>{/snippet}
      </Notice>
    {/if}
  </section>

  {#if settings}
    <section>
      <Select
        label={t.notifyAbout}
        options={Object.entries(t.levels)}
        hint={t.levelHint}
        bind:value={() => level, (chosen) => update({ level: (level = chosen as typeof level) })}
      />
      <Field label={t.keywords} hint={t.keywordsHint} bind:value={keywords} onchange={saveKeywords} />
      <Switch label={t.notifyThreads} checked={settings.threads} onchange={(threads) => update({ threads })} />
      <Switch
        label={t.email}
        hint={emailHint}
        checked={settings.email && settings.emailAvailable && !!settings.emailAddress}
        disabled={!settings.emailAvailable || !settings.emailAddress}
        onchange={(email) => update({ email })}
      />
      {#if settings.hideText}<p>{t.textHidden}</p>{/if}
    </section>

    <section>
      <h3>{t.devices}</h3>
      {#each devices as device (device.id)}
        {const here = $derived(device.id === browser.deviceId)}
        {const name = $derived(device.name || t.unnamedDevice)}
        <div class="device">
          <span>
            <bdi class="cut">{name}</bdi>
            <small>{here ? t.thisDevice : t.addedOn(formatShort(device.created))}</small>
          </span>
          <Button
            small
            aria-label={t.removeDevice(name)}
            onclick={() => run(here ? disableNotifications(workspace) : notifications.removeDevice(device.id))}
          >
            {t.remove}
          </Button>
        </div>
      {:else}
        <p>{t.noDevices}</p>
      {/each}
      <div><Button icon={BellRing} busy={testing} onclick={sendTest}>{t.sendTest}</Button></div>
      <div role="status">
        {#if deliveries}
          <div class="result" {@attach (element) => void element.scrollIntoView({ block: 'nearest' })}>
            {#if deliveries.length > 0}<Deliveries {deliveries} />{:else}{t.testNotSent}{/if}
          </div>
        {/if}
      </div>
    </section>
  {:else if !problem}
    <Progress label={t.loading} />
  {/if}
</Dialog>

<style>
  section {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s3);
    padding: var(--s3) 0;
  }

  section + section {
    border-top: 1px solid var(--line);
  }

  section:last-child {
    padding-bottom: 0;
  }

  h3 {
    font-size: var(--body);
  }

  p,
  small {
    color: var(--quiet);
    font-size: var(--small);
  }

  .result {
    scroll-margin: var(--s4);
  }

  .device {
    display: flex;
    align-items: center;
    justify-content: space-between;
    gap: var(--s3);
  }

  .device span {
    display: grid;
    min-width: 0;
  }
</style>
