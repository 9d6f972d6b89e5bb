<script lang="ts">
  let { size = 40 }: { size?: number } = $props()
</script>

<!-- Three lines that represent a conversation. Keep in sync with public/icon.svg. -->
<svg width={size} height={size} viewBox="0 0 32 32" aria-hidden="true">
  <rect width="32" height="32" rx="8" fill="var(--accent)" />
  <path d="M8 9h11M8 16h16M13 23h11" stroke="var(--on-accent)" stroke-width="3.4" stroke-linecap="round" />
</svg>
