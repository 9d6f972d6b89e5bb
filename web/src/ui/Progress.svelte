<script lang="ts">
  import { watchVisibility } from './visibility'

  /** A progress bar that shows `value` out of `max`. It is indeterminate without a `value`. */
  let { label, value, max = 1 }: { label: string; value?: number; max?: number } = $props()

  /** A bar at the far end of a list stays there, and its animation would make an idle page draw every frame. */
  let visible = $state(false)
  const observe = (bar: Element) => watchVisibility(bar, (now) => (visible = now))
</script>

<progress class={{ visible }} aria-label={label} {value} {max} {@attach observe}></progress>

<style>
  progress {
    display: block;
    width: 100%;
    height: 6px;
    border: 0;
    border-radius: 3px;
    background: var(--line);
    appearance: none;
    overflow: hidden;
  }

  progress::-webkit-progress-bar {
    background: none;
  }

  progress::-webkit-progress-value {
    border-radius: 3px;
    background: var(--accent);
    transition: inline-size var(--quick);
  }

  progress::-moz-progress-bar {
    border-radius: 3px;
    background: var(--accent);
  }

  progress:indeterminate {
    background: linear-gradient(90deg, var(--line) 30%, var(--accent) 50%, var(--line) 70%) 0 0 / 200% 100%;
  }

  .visible:indeterminate {
    animation: pass 1.4s linear infinite;
  }

  progress:indeterminate::-moz-progress-bar {
    background: none;
  }

  @keyframes pass {
    from {
      background-position: 100% 0;
    }
    to {
      background-position: -100% 0;
    }
  }
</style>
