<script lang="ts">
  import { ArrowLeft } from 'lucide'
  import { onMount, tick } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Dialog from '../../ui/Dialog.svelte'
  import { uiStrings } from '../../ui/i18n'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { toast } from '../../ui/toasts.svelte'
  import Avatar from '../Avatar.svelte'
  import { isComposing } from '../keyboard'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import Blocks from './Blocks.svelte'
  import { withEmoji } from './emoji'
  import { interactionsOf } from './interactions.svelte'
  import { s } from './strings'
  import { parseView } from './view'
  import type { View } from './wire'

  /** An app's modal. The parent recreates it for each view of the stack. */
  let { workspace, view }: { workspace: Workspace; view: View } = $props()
  const nav = getNavigation()
  const id = $props.id()

  const fields = ':is(input, select, textarea)'
  // svelte-ignore state_referenced_locally
  const interactions = interactionsOf(workspace)
  // svelte-ignore state_referenced_locally
  const form = interactions.form(view.app_id, { view_id: view.id })

  let element = $state<HTMLFormElement>()

  const content = $derived(parseView(view))
  const bot = $derived(workspace.user(form.appId))
  const appName = $derived(workspace.apps?.of(bot)?.name ?? bot.label)
  const pushed = $derived(interactions.modals.length > 1)

  const close = () => void interactions.close(view)
  const closeAll = () => void interactions.close(interactions.modals[0] ?? view)
  const isEdited = () => interactions.modals.some((v) => interactions.form(v.app_id, { view_id: v.id }).edited)

  function focus(selector: string): boolean {
    const target = element?.querySelector<HTMLElement>(selector)
    target?.focus()
    return !!target
  }

  onMount(async () => {
    await tick() // the dialog opens after its content has mounted
    // Open the on-screen keyboard only if the app asks for it.
    if (!focus('[data-autofocus]') && !matchMedia('(pointer: coarse)').matches) focus(fields)
  })

  async function submit(event: Event) {
    event.preventDefault()
    if (!content.submit || form.submitting || (await form.submit())) return
    await tick()
    if (!element?.isConnected) return void (form.problem && toast(form.problem, { bad: true }))
    focus(`[data-invalid] ${fields}`)
    element.querySelector('[data-invalid], .problem')?.scrollIntoView({ block: 'nearest' })
  }

  /** Submits on Ctrl+Enter, which also works in a text area. */
  function onkeydown(event: KeyboardEvent) {
    if (event.key !== 'Enter' || event.defaultPrevented || isComposing(event)) return
    if (event.ctrlKey || event.metaKey) void submit(event)
  }
</script>

<Dialog title={withEmoji(nav.app, content.title) || appName} dismissible={false} {isEdited} onclose={closeAll}>
  <!-- svelte-ignore a11y_no_noninteractive_element_interactions -->
  <form {id} bind:this={element} novalidate onsubmit={submit} {onkeydown}>
    <p class="app"><Avatar user={bot} size={20} /><bdi>{content.submit ? s.from(appName) : s.shownBy(appName)}</bdi></p>
    <Blocks {workspace} {form} blocks={content.blocks} />
    {#if form.problem}<div class="problem"><Notice kind="bad">{form.problem}</Notice></div>{/if}
  </form>
  {#snippet actions()}
    {#if pushed}<span class="back"><Button kind="plain" icon={ArrowLeft} onclick={close}>{t.back}</Button></span>{/if}
    {#if !pushed || content.close}
      <Button onclick={content.clearOnClose ? closeAll : close}>
        {withEmoji(nav.app, content.close) || (content.submit ? uiStrings.cancel : uiStrings.close)}
      </Button>
    {/if}
    {#if content.submit}
      <span class="submit">
        <Button type="submit" form={id} kind="primary" aria-disabled={form.submitting || undefined}>
          {withEmoji(nav.app, content.submit)}
        </Button>
        {#if form.submitting}<span class="waiting"><Progress label={s.waitingFor(appName)} /></span>{/if}
      </span>
    {/if}
  {/snippet}
</Dialog>

<style>
  form {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s3);
  }

  .app {
    display: flex;
    align-items: center;
    gap: var(--s2);
    color: var(--quiet);
    font-size: var(--small);
    overflow-wrap: anywhere;
  }

  .back {
    margin-inline-end: auto;
  }

  .submit {
    position: relative;
    display: flex;
  }

  .waiting {
    position: absolute;
    inset: auto 0 calc(-1 * var(--s2));
  }
</style>
