<script lang="ts">
  import { Ellipsis, ThumbsDown, ThumbsUp, Trash2 } from 'lucide'
  import Button from '../../../ui/Button.svelte'
  import Menu from '../../../ui/Menu.svelte'
  import Line from '../../messages/Line.svelte'
  import LinkButton from '../../messages/RichLinkButton.svelte'
  import { plain } from '../../model/mrkdwn'
  import { getNavigation } from '../../navigation.svelte'
  import type { ControlOf, Option } from '../controls'
  import { withEmoji } from '../emoji'
  import type { Form } from '../form.svelte'
  import { s } from '../strings'

  /** A button, an overflow menu or a pair of feedback buttons. They keep the focus while they wait for the app. */
  let { form, control }: { form: Form; control: ControlOf<'button' | 'overflow' | 'feedback'> } = $props()
  const nav = getNavigation()

  const waiting = $derived(form.isWaiting(control) || undefined)

  function press(option?: Option, href = option?.href) {
    void form.press(control, option, () => href && window.open(href, '_blank', 'noopener,noreferrer'))
  }

  function follow(event: MouseEvent, href: string) {
    if (!control.confirmation) return press()
    event.preventDefault()
    press(undefined, href)
  }
</script>

<div class="buttons">
  {#if control.kind === 'button'}
    {const { text, href, style, icon } = $derived(control)}
    {const name = $derived(control.label || undefined)}
    {#if icon}
      <Button small kind="plain" icon={Trash2} label={name ?? text} aria-disabled={waiting} onclick={() => press()} />
    {:else if href}
      <LinkButton label={plain(text)} {href} {style} {name} onclick={(event) => follow(event, href)} />
    {:else}
      <Button small kind={style} aria-label={name} aria-disabled={waiting} onclick={() => press()}>
        <bdi><Line content={plain(text || s.names.button)} /></bdi>
      </Button>
    {/if}
  {:else if control.kind === 'overflow'}
    <Menu
      small
      icon={Ellipsis}
      label={s.names.overflow}
      items={control.options.map((option) => ({
        label: withEmoji(nav.app, option.text),
        disabled: waiting,
        onselect: () => press(option),
      }))}
    />
  {:else}
    {#each control.options as option, i (i)}
      <Button
        small
        kind="plain"
        icon={i === 0 ? ThumbsUp : ThumbsDown}
        label={withEmoji(nav.app, option.text) || s.names.feedback}
        aria-pressed={form.value(control).includes(option) && !form.failure(control)}
        aria-disabled={waiting}
        onclick={() => press(option)}
      />
    {/each}
  {/if}
</div>

<style>
  .buttons {
    display: flex;
  }

  .buttons > :global(:is(button, a)) {
    max-width: 100%;
  }

  .buttons > :global([aria-disabled]) {
    cursor: progress;
  }
</style>
