<script lang="ts">
  import { BookUser } from 'lucide'
  import { untrack } from 'svelte'
  import Button from '../../../ui/Button.svelte'
  import Notice from '../../../ui/Notice.svelte'
  import { toastOnError } from '../../../ui/toasts.svelte'
  import type { Workspace } from '../../model/types'
  import { getNavigation } from '../../navigation.svelte'
  import { serverMessage } from '../../server-text'
  import List from '../List.svelte'
  import { setStatus } from '../members/api'
  import { Pager, Resource } from '../resource.svelte'
  import Section from '../Section.svelte'
  import Summary from '../Summary.svelte'
  import { confirmToken, dismiss, getReview, link, listUnmanaged, separate } from './review'
  import type { Doubt, Token, UnmanagedUser } from './review'
  import { r } from './Review.strings'

  /** What SCIM and LDAP need an owner for. It loads again whenever `changes` does. */
  let { workspace, changes }: { workspace: Workspace; changes: number } = $props()
  const nav = getNavigation()

  const review = new Resource(() => getReview(workspace))
  const unmanaged = new Pager((after) => listUnmanaged(workspace, after))
  const { owner } = $derived(workspace.me)
  const { findings, doubts, tokens, managed } = $derived(
    review.value ?? { findings: [], doubts: [], tokens: [], managed: false },
  )

  async function reload() {
    await review.load()
    if (review.value?.managed) await unmanaged.load()
  }

  $effect(() => {
    if (changes >= 0) void untrack(reload)
  })

  function confirm(title: string, text: string, change: () => Promise<unknown>) {
    nav.confirm({ title, text, action: title, run: () => change().then(reload) })
  }

  const hide = (id: string) => toastOnError(dismiss(workspace, id).then(reload))

  function differ(doubt: Doubt) {
    if (doubt.kind === 'likely_duplicate') hide(doubt.id)
    else confirm(r.different, r.confirmSeparate(doubt.entry, doubt.user_name), () => separate(workspace, doubt.user_id))
  }

  function keep(token: Token) {
    const text = token.request_urls ? r.confirmURLsText : r.confirmTokenText
    confirm(r.confirmToken, text(token.creator_name), () => confirmToken(workspace, token.id))
  }

  function deactivate(user: UnmanagedUser) {
    confirm(r.deactivateUser(user.name), r.confirmDeactivate, () => setStatus(workspace, user.id, 'deactivate'))
  }
</script>

{#if review.problem}<Notice kind="bad">{review.problem}</Notice>{/if}
{#if findings.length + doubts.length + tokens.length > 0}
  <Section title={r.title}>
    {#each findings as finding (finding)}
      <Notice kind="bad">
        <p>{r.stopped}</p>
        <p dir="auto">{serverMessage(finding)}</p>
      </Notice>
    {/each}
    {#if doubts.length > 0}
      <ul aria-label={r.doubts}>
        {#each doubts as doubt (doubt.id)}
          <li>
            <Summary title={r.pair(doubt.entry, doubt.user_name)} details={[doubt.email, r.kinds[doubt.kind]]} />
            {#if owner && ['guest_is_member', 'assumed_guest'].includes(doubt.kind)}
              <Button small onclick={() => hide(doubt.id)}>{r.dismiss}</Button>
            {:else if owner}
              <Button
                small
                onclick={() =>
                  confirm(r.same, r.confirmLink(doubt.entry, doubt.user_name), () => link(workspace, doubt))}
              >
                {r.same}
              </Button>
              {#if doubt.kind !== 'linked_account'}<Button small onclick={() => differ(doubt)}>
                  {r.different}
                </Button>{/if}
            {/if}
          </li>
        {/each}
      </ul>
    {/if}
    {#if tokens.length > 0}
      <ul aria-label={r.tokens}>
        {#each tokens as token (token.id)}
          <li>
            <Summary
              title="{r.tokenKinds[token.kind]} {token.name ?? ''}"
              details={[r.tokenStates[token.kind], (token.request_urls ? r.urls : r.token)(token.creator_name)]}
            />
            {#if owner && token.restricted}
              <Button small onclick={() => keep(token)}>{r.confirmToken}</Button>
            {:else if owner}
              <Button small onclick={() => hide(token.id)}>{r.dismiss}</Button>
            {/if}
          </li>
        {/each}
      </ul>
    {/if}
  </Section>
{/if}
{#if managed}
  <Section title={r.unmanaged} hint={r.unmanagedHint}>
    <List pager={unmanaged} label={r.unmanaged} icon={BookUser} empty={r.allManaged}>
      {#snippet row(user)}
        <Summary title={user.display_name || user.name} details={[`@${user.name}`]} />
        {#if user.id !== workspace.me.id && (owner || !user.owner)}
          <Button small aria-label={r.deactivateUser(user.name)} onclick={() => deactivate(user)}>
            {r.deactivate}
          </Button>
        {/if}
      {/snippet}
    </List>
  </Section>
{/if}

<style>
  ul {
    margin: 0;
    padding: 0;
    list-style: none;
  }

  li {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: var(--s2);
    padding: var(--s2) 0;
    border-top: 1px solid var(--line);
  }

  li > :global(div) {
    flex-basis: 18rem;
  }
</style>
