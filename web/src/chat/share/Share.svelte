<script lang="ts">
  import { Paperclip } from 'lucide'
  import { onMount, untrack } from 'svelte'
  import Dialog from '../../ui/Dialog.svelte'
  import Field from '../../ui/Field.svelte'
  import Icon from '../../ui/Icon.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Select from '../../ui/Select.svelte'
  import { toast } from '../../ui/toasts.svelte'
  import Avatar from '../Avatar.svelte'
  import ChannelIcon from '../ChannelIcon.svelte'
  import { filesPerMessage } from '../model/file-types'
  import { toApiError } from '../model/problem'
  import type { User, Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { recipients, type Recipient } from '../previews/recipients'
  import { t } from '../t'
  import { contentOf, type SharedContent } from './content'
  import { deleteShare, storedShare } from './storage'
  import { s } from './strings'

  /** Adds what another app has shared to the draft of a conversation. It never posts. */
  let { current, onclose }: { current: Workspace; onclose: () => void } = $props()
  const nav = getNavigation()

  let content = $state.raw<SharedContent>()
  let workspaceId = $state(untrack(() => current.id))
  let query = $state('')
  let people = $state.raw<readonly User[]>([])
  let problem = $state('')

  const workspaces = $derived(nav.app.workspaces.filter((w) => w.status !== 'signedout'))
  const workspace = $derived(nav.app.workspace(workspaceId) ?? current)
  const name = $derived(query.trim().replace(/^[@#]/, ''))
  const matches = $derived(recipients(workspace, name, people))

  onMount(async () => {
    if (location.search === '?share') history.replaceState(history.state, '', location.pathname)
    content = await (await storedShare())?.formData().then(contentOf, () => undefined)
    if (content) return
    toast(s.notReceived, { bad: true })
    close()
  })

  $effect(() => {
    const [source, text] = [workspace, name]
    let canceled = false
    people = []
    if (text)
      untrack(() => source.find(text, { kinds: ['person'], limit: 4 })).then(
        (found) => canceled || (people = found.users),
        () => undefined,
      )
    return () => void (canceled = true)
  })

  async function choose({ channel, users }: Recipient) {
    const target = workspace
    const others = users.map((user) => user.id).filter((id) => id !== target.me.id)
    const { id } = channel ?? (await target.openDirect(others))
    if (!content) return // the user has canceled or chosen again in the meantime
    const timeline = target.open(id)
    if (timeline.attachments.add(content.files) > 0) toast(t.tooManyFiles(filesPerMessage), { bad: true })
    timeline.draft = [timeline.draft, content.text].filter(Boolean).join('\n')
    nav.openChannel(id, '', target)
    close()
  }

  function close() {
    content = undefined
    void deleteShare()
    onclose()
  }
</script>

{#if content}
  <Dialog title={s.title} dismissible={false} onclose={close}>
    <div class="share">
      <blockquote>
        {#if content.text}<p class="text" dir="auto">{content.text.slice(0, 500)}</p>{/if}
        {#if content.files.length > 0}
          <p class="files">
            <Icon icon={Paperclip} size={16} /><bdi class="cut">
              {content.files.map((file) => file.name).join(', ')}
            </bdi>
          </p>
        {/if}
      </blockquote>
      <p>{s.hint}</p>
      {#if workspaces.length > 1}
        <Select
          label={s.workspace}
          options={workspaces.map((w) => [w.id, `${w.name} (${w.me.name})`] as const)}
          bind:value={workspaceId}
        />
      {/if}
      <Field label={s.find} bind:value={query} />
      {#if problem}<Notice kind="bad">{problem}</Notice>{/if}
      <div>
        {#each matches as match (match.key)}
          <button class="bare" onclick={() => choose(match).catch((err) => (problem = toApiError(err).message))}>
            <span class="icon" aria-hidden="true">
              {#if match.channel}<ChannelIcon channel={match.channel} />
              {:else if match.users[0]}<Avatar user={match.users[0]} size={22} />{/if}
            </span>
            <bdi class="cut">{match.channel?.name ?? match.label}</bdi>
          </button>
        {:else}
          <p role="status">{s.noMatch}</p>
        {/each}
      </div>
    </div>
  </Dialog>
{/if}

<style>
  .share {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s3);
  }

  blockquote {
    margin: 0;
    padding: var(--s2) var(--s3);
    border: 1px solid var(--line);
    border-radius: var(--round);
    color: var(--quiet);
  }

  .text {
    max-height: 3lh;
    overflow: hidden;
    overflow-wrap: anywhere;
    white-space: pre-wrap;
  }

  .files,
  button {
    display: flex;
    align-items: center;
    gap: var(--s2);
  }

  button {
    width: 100%;
    min-height: var(--control);
    padding: 0 var(--s2);
    border-radius: var(--round);
  }

  button:hover {
    background: var(--hover);
  }

  .icon {
    display: grid;
    flex: none;
    place-items: center;
    width: 1.5rem;
  }
</style>
