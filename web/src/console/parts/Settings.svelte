<script lang="ts">
  import { CircleUser } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Icon from '../../ui/Icon.svelte'
  import { language, languages, type Language } from '../../ui/language.svelte'
  import { appearance, type Theme } from '../../ui/appearance.svelte'
  import Popover from '../../ui/Popover.svelte'
  import { toast, toastOnError } from '../../ui/toasts.svelte'
  import { errorText } from '../model/errors'
  import { session } from '../model/session.svelte'
  import { i18n } from '../strings/i18n.svelte'
  import Choice from './Choice.svelte'

  /** The account menu: session details, language, theme and sign-out. */
  const { t, f } = $derived(i18n)
  const themes: Theme[] = ['system', 'light', 'dark']
  let button = $state<HTMLButtonElement>()
  let open = $state(false)
  let signingOut = $state(false)

  async function signOut() {
    signingOut = true
    await session.signOut().catch((e: unknown) => toast(t.signIn.outFailed(errorText(e, t)), { bad: true }))
    signingOut = false
  }
</script>

<Button
  kind="plain"
  bind:element={button}
  aria-expanded={open}
  label={t.signIn.asToken(session.operator.name ?? '')}
  onclick={() => (open = !open)}
>
  <Icon icon={CircleUser} /><span class="cut">{session.operator.name}</span>
</Button>
{#if open && button}
  <Popover anchor={button} align="end" onclose={() => (open = false)}>
    <div>
      <p>
        {t.signIn.asToken(session.operator.name ?? '')}. {t.signIn.permissions(t.rights(session.operator.scopes))}. {t.signIn.ends(
          f.when(session.expiresAt * 1000),
        )}
      </p>
      <Choice
        label={t.language}
        value={language.current}
        options={Object.entries(languages)}
        onchoose={(id) => toastOnError(language.choose(id as Language))}
      />
      <Choice
        label={t.theme.title}
        value={appearance.theme}
        options={themes.map((id) => [id, t.theme[id]])}
        onchoose={(id) => appearance.choose(id as Theme)}
      />
      <Button busy={signingOut} onclick={signOut}>{t.signIn.out}</Button>
    </div>
  </Popover>
{/if}

<style>
  div {
    display: grid;
    gap: var(--s3);
    width: min(20rem, calc(100vw - 2rem));
    padding: var(--s4);
  }

  p {
    color: var(--quiet);
    font-size: var(--small);
  }

  span {
    max-width: 10rem;
  }

  @media (max-width: 40rem) {
    span {
      display: none;
    }
  }
</style>
