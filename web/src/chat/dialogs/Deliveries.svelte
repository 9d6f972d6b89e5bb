<script lang="ts">
  import { Check, CircleAlert, Clock } from 'lucide'
  import Icon from '../../ui/Icon.svelte'
  import type { Delivery } from '../model/policy-types'
  import { serverMessage } from '../server-text'
  import { t } from '../t'

  let { deliveries }: { deliveries: readonly Delivery[] } = $props()

  const icons = { sent: Check, pending: Clock, failed: CircleAlert }
</script>

<ul>
  {#each deliveries as { kind, name, status, error }, i (i)}
    <li class={status}>
      <Icon icon={icons[status]} size={16} />
      <span>
        <bdi>{name || (kind === 'email' ? t.email : t.unnamedDevice)}</bdi>: {t.deliveryStatus[status]}
        {#if error}<small>{serverMessage(error)}</small>{/if}
      </span>
    </li>
  {/each}
</ul>

<style>
  ul {
    display: grid;
    gap: var(--s1);
    margin: 0;
    padding: 0;
  }

  li {
    display: flex;
    gap: var(--s2);
    overflow-wrap: anywhere;
  }

  li > :global(svg) {
    margin-top: 0.2em;
    color: var(--accent);
  }

  .failed > :global(svg) {
    color: var(--bad);
  }

  small {
    display: block;
    color: var(--quiet);
    font-size: var(--small);
  }
</style>
