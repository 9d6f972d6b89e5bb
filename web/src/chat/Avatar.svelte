<script lang="ts">
  import Picture from './files/Picture.svelte'
  import type { User } from './model/types'
  import { initialsOf } from './people/initials'
  import { t } from './t'

  /** Shows a user's picture, or their initials on a color derived from the user ID. `presence` adds a status dot. */
  let { user, size = 36, presence = false }: { user: User; size?: number; presence?: boolean } = $props()

  const initials = $derived(initialsOf(user, size > 24 ? 2 : 1))

  const hue = $derived([...user.id].reduce((sum, c) => (sum * 31 + (c.codePointAt(0) ?? 0)) % 997, 7) % 8)
</script>

<span
  class={['avatar', `hue${hue}`, { small: size < 30, large: size > 40 }]}
  style:width="{size}px"
  style:height="{size}px"
  data-initials={user.avatar ? undefined : initials}
  aria-hidden="true"
>
  {#if user.avatar}
    <Picture fileId={user.avatar}>{#snippet fallback()}<span data-initials={initials}></span>{/snippet}</Picture>
  {/if}
  {#if presence && user.presence !== 'unknown' && user.presence !== 'offline'}<i
      class={user.presence}
      title={t.presence[user.presence]}
    ></i>{/if}
</span>

<style>
  .avatar {
    --hue: 180;
    position: relative;
    display: inline-grid;
    flex: none;
    place-items: center;
    border-radius: var(--round);
    background: light-dark(oklch(0.9 0.05 var(--hue)), oklch(0.38 0.06 var(--hue)));
    color: light-dark(oklch(0.36 0.08 var(--hue)), oklch(0.93 0.04 var(--hue)));
    font-size: var(--small);
    font-weight: var(--strong);
    line-height: 1;
    user-select: none;
  }

  /* Initials are decoration, so they are not part of the text of a surrounding control. */
  [data-initials]::before {
    content: attr(data-initials);
  }

  .small {
    border-radius: 4px;
    font-size: 0.6875rem;
  }

  .large {
    border-radius: var(--round-large);
    font-size: var(--title);
  }

  .hue0 {
    --hue: 25;
  }
  .hue1 {
    --hue: 60;
  }
  .hue2 {
    --hue: 100;
  }
  .hue3 {
    --hue: 145;
  }
  .hue4 {
    --hue: 190;
  }
  .hue5 {
    --hue: 235;
  }
  .hue6 {
    --hue: 285;
  }
  .hue7 {
    --hue: 335;
  }

  i {
    position: absolute;
    inset: auto -4px -4px auto;
    width: max(12px, 30%);
    height: max(12px, 30%);
    border: 2px solid var(--under, var(--page));
    border-radius: 50%;
    background: var(--accent);
  }

  /* Each state has its own shape, so that it does not depend on color alone. */
  .dnd {
    background: linear-gradient(var(--page), var(--page)) center / 70% 2px no-repeat var(--warn);
  }

  .away {
    background: var(--under, var(--page));
    box-shadow: inset 0 0 0 2px var(--edge);
  }
</style>
