<script lang="ts">
  import Dialog from '../../ui/Dialog.svelte'
  import { getNavigation } from '../navigation.svelte'
  import { s } from '../sidebar/strings'
  import { t } from '../t'

  let { onclose }: { onclose: () => void } = $props()
  const nav = getNavigation()

  const command = navigator.platform.startsWith('Mac') ? '⌘' : 'Ctrl'
  const groups = $derived([
    {
      title: t.keysEverywhere,
      keys: [
        [`${command} K`, t.jumpTo],
        [`${command} Shift F`, t.search],
        [`${command} Shift K`, t.newMessage],
        [`${command} Shift A`, t.views.unreads],
        [`${command} Shift Y`, t.views.threads],
        [`${command} Shift M`, t.views.mentions],
        [`${command} Shift S`, t.views.saved],
        ['Esc', s.keyMarkRead],
        ['Shift Esc', t.markAllRead],
        ['Alt ↑ ↓', t.keyChannels],
        ['Alt Shift ↑ ↓', t.keyUnread],
        ['F6', s.keyRegions],
        ['↑ ↓', s.keyRows],
        ['← →', s.keyControls],
        ['Shift F10', s.keyMenu],
        [`${command} 1–9`, t.keyWorkspaces],
        ...(nav.workspace?.me.guest ? [] : [[`${command} Shift L`, t.browseChannels]]),
        [`${command} ,`, t.preferences],
        [`${command} /`, t.keys],
      ],
    },
    {
      title: t.keysWriting,
      keys: [
        ['Enter', t.send],
        ['Shift Enter', t.keyNewLine],
        ['@ # :', t.keyComplete],
        [`${command} B`, t.bold],
        [`${command} I`, t.italic],
        [`${command} Shift X`, t.struck],
        [`${command} Shift C`, t.code],
        [`${command} Shift U`, t.addLink],
        [`${command} Shift 8`, t.list],
        [`${command} Shift 7`, t.numberedList],
        [`${command} U`, t.attachFiles],
        [`${command} Shift V`, t.keyPastePlain],
        ['↑', t.keyEditLast],
        ['Shift ↑', t.toMessages],
      ],
    },
    {
      title: t.keysMessages,
      keys: [
        ['↑ ↓', t.keyMessages],
        ['Enter', t.replyInThread],
        ['R', t.addReaction],
        ['E', t.editMessage],
        ['Del', t.deleteMessage],
        ['P', t.pin],
        ['A', t.saveForLater],
        ['U', t.markUnread],
        ['F', t.follow],
        ['Q', t.quoteMessage],
        ['L', t.copyLink],
        ['C', t.copyText],
        ['Esc', t.keyWrite],
      ],
    },
  ])
</script>

<Dialog title={t.keys} {onclose} wide>
  <!-- svelte-ignore a11y_no_noninteractive_tabindex (the list has no other focusable element for keyboard scrolling) -->
  <div class="groups" role="group" aria-label={t.keys} tabindex="0">
    {#each groups as { title, keys } (title)}
      <section>
        <h3>{title}</h3>
        <dl>
          {#each keys as [key = '', does] (does)}
            <div>
              <dt>
                {#each key.split(' ') as one, i (i)}<kbd>{one}</kbd>{/each}
              </dt>
              <dd>{does}</dd>
            </div>
          {/each}
        </dl>
      </section>
    {/each}
  </div>
</Dialog>

<style>
  .groups {
    columns: 19rem 2;
    font-size: var(--small);
    column-gap: var(--s8);
  }

  section {
    padding-bottom: var(--s4);
    break-inside: avoid;
  }

  h3 {
    padding-bottom: var(--s1);
    font-size: var(--body);
  }

  dl {
    margin: 0;
  }

  dl > div {
    display: flex;
    align-items: center;
    gap: var(--s3);
    min-height: 1.7rem;
  }

  dt {
    display: flex;
    flex: none;
    gap: 3px;
    width: 8rem;
  }

  dd {
    margin: 0;
  }
</style>
