<script lang="ts">
  import { Clock, Pencil, SendHorizontal, Trash2 } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import FormDialog from '../../ui/FormDialog.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Tag from '../../ui/Tag.svelte'
  import { channelLabel } from '../channels'
  import FeedList from '../feeds/FeedList.svelte'
  import Body from '../messages/Body.svelte'
  import { parseBody } from '../model/body'
  import { toApiError } from '../model/problem'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { parseRoute } from '../route'
  import { serverMessage } from '../server-text'
  import { t } from '../t'
  import { cancel, changes, list, reloadDelay, sendNow, type Item } from './api.svelte'
  import EditItem from './EditItem.svelte'
  import { describeRepeat } from './recurrence'
  import { s } from './strings'
  import { formatDue } from './times'

  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()

  /** The list also reloads periodically, for changes on other devices. */
  const maxReloadMs = 30_000

  let items = $state.raw<readonly Item[]>()
  let problem = $state<string>()
  let editing = $state.raw<Item>()
  let sending = $state.raw<Item>()
  const reload = async () => void changes.count++
  const feed = $derived({
    items: items ?? [],
    loading: !items && !problem,
    problem,
    hasMore: false,
    more: reload,
    reload,
  })

  $effect(() => {
    void changes.count
    let timer: ReturnType<typeof setTimeout> | undefined
    let current = true
    function show(loaded: readonly Item[] | undefined, error?: string) {
      if (!current) return
      items = loaded
      problem = error
      timer = setTimeout(reload, Math.min(loaded && !error ? reloadDelay(loaded) : Infinity, maxReloadMs))
    }
    list(workspace).then(show, (err: unknown) => show(items, toApiError(err).message))
    return () => {
      current = false
      clearTimeout(timer)
    }
  })

  function title({ kind, channel_id, thread_root }: Item): string {
    if (!channel_id) return s.reminder
    const channel = channelLabel(workspace.channel(channel_id)) || s.unknownChannel
    if (kind === 'reminder') return s.reminderIn(channel)
    return thread_root ? s.replyIn(channel) : s.messageTo(channel)
  }

  function open(link: string) {
    const { channelId, messageId, pane } = parseRoute(new URL(link, location.href))
    if (pane?.kind === 'thread') nav.openThread(channelId, pane.rootId, pane.replyId)
    else nav.openChannel(channelId, messageId)
  }

  function confirmDelete({ id, kind }: Item) {
    const run = () => cancel(workspace, id)
    nav.confirm({ title: s.deleteTitle[kind], text: s.confirmDelete, action: t.delete, run })
  }
</script>

<FeedList key={(item) => item.id} {feed} icon={Clock} empty={s.empty} hint={s.emptyHint}>
  {#snippet row(item)}
    {const { link } = $derived(item)}
    <div class="item">
      <div class="head">
        <div>
          <b>{title(item)}</b>
          <time datetime={item.at}>{formatDue(item.at, item.time_zone)}</time>
          {#if item.repeat !== 'never'}<Tag text={describeRepeat(item.repeat)} />{/if}
          {#if item.state === 'sending'}<Tag text={s.sending} />{/if}
        </div>
        {#if item.state !== 'sending'}
          {#if item.kind === 'message'}
            <Button kind="plain" small icon={SendHorizontal} label={s.sendNow} onclick={() => (sending = item)} />
          {/if}
          <Button kind="plain" small icon={Pencil} label={s.edit} onclick={() => (editing = item)} />
          <Button kind="plain" small icon={Trash2} label={t.delete} onclick={() => confirmDelete(item)} />
        {/if}
      </div>
      {#if item.text}<div><Body body={parseBody(item.text)} /></div>{/if}
      {#if link}<div><Button small onclick={() => open(link)}>{s.openMessage}</Button></div>{/if}
      {#if item.reason}<Notice kind="bad">
          {s.notSent(serverMessage(item.reason.replace(/^thread_root: /, '')))}
        </Notice>{/if}
    </div>
  {/snippet}
</FeedList>
{#if editing}<EditItem {workspace} item={editing} onclose={() => (editing = undefined)} />{/if}
{#if sending}
  {const { id } = $derived(sending)}
  <FormDialog
    title={title(sending)}
    action={s.sendNow}
    onsubmit={() => sendNow(workspace, id)}
    onclose={() => (sending = undefined)}
  >
    <p>{s.confirmSend}</p>
  </FormDialog>
{/if}

<style>
  .item {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s2);
    margin-bottom: var(--s2);
    padding: var(--s2) var(--s3) var(--s3);
    border: 1px solid var(--line);
    border-radius: var(--round-large);
  }

  .head {
    display: flex;
    align-items: center;
    gap: var(--s1);
    min-height: 1.75rem;
    font-size: var(--small);
  }

  .head > div {
    display: flex;
    flex: 1;
    flex-wrap: wrap;
    align-items: baseline;
    gap: 0 var(--s2);
    min-width: 0;
    overflow-wrap: anywhere;
  }

  b {
    font-weight: var(--strong);
  }

  time {
    color: var(--quiet);
  }
</style>
