<script lang="ts">
  import { Mail, Phone } from 'lucide'
  import { untrack } from 'svelte'
  import Icon from '../../ui/Icon.svelte'
  import type { User, Workspace } from '../model/types'
  import { emailOf } from './email'
  import { p } from './strings'

  /** The email address and phone number on a profile card. */
  let { workspace, user }: { workspace: Workspace; user: User } = $props()

  const address = untrack(() => emailOf(workspace, user))
  /** The field is free text, so only a plain number becomes a link. */
  const number = $derived(user.phone.replace(/[\s()./-]/g, '').match(/^\+?\d+$/)?.[0])
</script>

{#await address then found}
  {#if found?.email}
    <p>
      <Icon icon={Mail} />
      <span>
        <a href="mailto:{encodeURIComponent(found.email).replace('%40', '@')}"><bdi>{found.email}</bdi></a>
        {#if !found.confirmed}<small>({p.unconfirmed})</small>{/if}
      </span>
    </p>
  {/if}
{/await}
{#if user.phone}
  <p>
    <Icon icon={Phone} />
    {#if number}<a dir="ltr" href="tel:{number}">{user.phone}</a>{:else}<bdi>{user.phone}</bdi>{/if}
  </p>
{/if}

<style>
  p {
    display: flex;
    align-items: center;
    gap: var(--s3);
  }

  small {
    color: var(--quiet);
    font-size: var(--small);
  }
</style>
