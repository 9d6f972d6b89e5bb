<script lang="ts">
  import Form from './Form.svelte'
  import { goTo, signInPath } from './location'
  import { s } from './strings'

  /** Explains why a link cannot be used, and leads to the workspace's sign-in page. */
  let { title, text, workspace }: { title: string; text: string; workspace: string } = $props()
  const leave = () => Promise.resolve(goTo(`${signInPath}?workspace=${encodeURIComponent(workspace)}`))
</script>

<h1>{title}</h1>
<p>{text}</p>
<Form action={s.goToSignIn} onsubmit={leave} />
