<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import Avatar from '../Avatar.svelte'
  import { uploadProblem } from '../files/problem'
  import { imageTypes } from '../model/files'
  import type { Problem, Workspace } from '../model/types'
  import { t } from '../t'

  /** Changes the user's profile picture immediately. */
  let { workspace }: { workspace: Workspace } = $props()

  let input = $state<HTMLInputElement>()
  let busy = $state(false)
  let problem = $state('')

  async function set(picture: File | undefined) {
    busy = true
    problem = ''
    try {
      const convert = picture && !imageTypes.includes(picture.type)
      await workspace.account.setAvatar(convert ? await (await import('../files/convert')).toPng(picture) : picture)
    } catch (err) {
      problem = uploadProblem(err as Problem)
    }
    busy = false
  }

  function picked({ currentTarget: input }: { currentTarget: HTMLInputElement }) {
    const picture = input.files?.[0]
    input.value = ''
    if (picture) void set(picture)
  }
</script>

<div role="group" aria-label={t.profilePicture}>
  <Avatar user={workspace.me} size={72} />
  <span>
    <Button small {busy} onclick={() => input?.click()}>{t.uploadPicture}</Button>
    {#if workspace.me.avatar}
      <Button small kind="plain" {busy} onclick={() => set(undefined)}>{t.removePicture}</Button>
    {/if}
    {#if busy}<Progress label={t.loading} />{/if}
  </span>
  <input bind:this={input} type="file" accept="{imageTypes.join()},image/avif,image/heic" hidden onchange={picked} />
</div>
{#if problem}<Notice kind="bad">{problem}</Notice>{/if}

<style>
  div {
    display: flex;
    align-items: center;
    gap: var(--s4);
  }

  span {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s2);
  }
</style>
