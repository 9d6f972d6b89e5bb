<script lang="ts">
  import { Video } from 'lucide'
  import Icon from '../../ui/Icon.svelte'
  import { callText } from './strings'

  let { link }: { link: URL } = $props()
</script>

<div class="call">
  <Icon icon={Video} size={22} />
  <div class="text">
    <p>{callText.started}</p>
    <p class="host cut">{link.host}</p>
  </div>
  <a href={link.href} target="_blank" rel="noopener noreferrer">{callText.join}</a>
</div>

<style>
  .call {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: var(--s2) var(--s3);
    max-width: 28rem;
    margin-block: var(--s1);
    padding: var(--s2) var(--s3);
    border: 1px solid var(--line);
    border-radius: var(--round-large);
  }

  .text {
    flex: 1 1 6rem;
    min-width: 0;
  }

  .host {
    color: var(--quiet);
    font-size: var(--small);
  }

  a {
    display: flex;
    align-items: center;
    min-height: var(--control);
    padding: 0 var(--s3);
    border-radius: var(--round);
    background: var(--accent);
    color: var(--on-accent);
    font-weight: var(--strong);
    text-decoration: none;
  }
</style>
