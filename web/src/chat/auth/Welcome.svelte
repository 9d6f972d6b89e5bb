<script lang="ts">
  import { authInfo, type AuthInfo, type AuthResult } from './api'
  import ChooseWorkspace from './ChooseWorkspace.svelte'
  import Loading from './Loading.svelte'
  import Methods from './Methods.svelte'

  interface Props {
    /** The slug or ID of the workspace that the user asked for, if any. */
    wanted: string
    /** Offers the workspace of the previous sign-in if none is wanted. */
    remember: boolean
    notice?: string
    onresult: (workspace: string, result: AuthResult) => Promise<void>
  }

  /** Finds the workspace to sign in to, asking only if it must, and shows its sign-in methods. */
  let { wanted, remember, notice, onresult }: Props = $props()
  const lastKey = 'parley.signin'

  let info = $state.raw<AuthInfo>()

  async function load() {
    const name = wanted || (remember && localStorage.getItem(lastKey))
    const [only, named] = await Promise.all([
      authInfo('').catch(() => undefined), // a cell that is down must not block the other cells' workspaces
      name ? authInfo(name) : undefined,
    ])
    info = named ?? only
    return { several: !only }
  }

  function choose(chosen?: AuthInfo) {
    info = chosen
    if (chosen) localStorage.setItem(lastKey, chosen.workspace.id)
  }
</script>

<Loading {load}>
  {#snippet children({ several })}
    {#if info}
      <Methods {info} {notice} {onresult} onswitch={several ? () => choose() : undefined} />
    {:else}
      <ChooseWorkspace onchoose={choose} />
    {/if}
  {/snippet}
</Loading>
