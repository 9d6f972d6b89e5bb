<script lang="ts">
  import { Image, Info } from 'lucide'
  import Icon from '../../ui/Icon.svelte'
  import type { RichNode } from '../model/rich-types'
  import InlineImage from '../previews/InlineImage.svelte'
  import Body from './Body.svelte'
  import Line from './Line.svelte'
  import Panel from './Panel.svelte'
  import { getControlsRenderer } from './rich-context'
  import { s } from './rich-strings'
  import RichControls from './RichControls.svelte'
  import RichNodes from './RichNodes.svelte' // oxlint-disable-line import/no-cycle -- renders itself recursively

  let { nodes }: { nodes: readonly RichNode[] } = $props()

  const renderControls = getControlsRenderer()

  /** Slack's limit for nested lists. */
  const indentMax = 8
</script>

<div class="nodes">
  {#each nodes as node, i (i)}
    {#if node.type === 'text' || node.type === 'header'}
      <div class={node.type}><Body body={node.body} enlarge={false} /></div>
    {:else if node.type === 'context'}
      <div class="note">
        {#each node.items as body, n (n)}<div><Body {body} enlarge={false} /></div>{/each}
      </div>
    {:else if node.type === 'divider'}
      <hr />
    {:else if node.type === 'fields'}
      <div class="fields">
        {#each node.fields as { title, body, short }, n (n)}
          <div class={{ wide: !short }}>
            {#if title.length}<strong dir="auto"><Line content={title} /></strong>{/if}
            <Body {body} enlarge={false} />
          </div>
        {/each}
      </div>
    {:else if node.type === 'section'}
      <div class="section">
        <div class="main"><RichNodes nodes={node.nodes} /></div>
        <div class="accessory"><RichNodes nodes={node.accessory} /></div>
      </div>
    {:else if renderControls && (node.type === 'controls' || node.type === 'input')}
      {@render renderControls(node.controls)}
    {:else if node.type === 'input'}
      <RichNodes nodes={node.nodes} />
    {:else if node.type === 'controls'}
      <RichControls controls={node.controls} />
    {:else if node.type === 'image'}
      {const label = $derived(node.label ? s.imageNamed(node.label) : s.image)}
      <InlineImage href={node.href} fileId={node.fileId} alt={node.label || s.image}>
        <p class="labelled">
          <Icon icon={Image} size={16} />
          {#if node.href}
            <a dir="auto" href={node.href} title={s.imageHint} target="_blank" rel="noopener noreferrer">{label}</a>
          {:else}
            <bdi>{label}</bdi>
          {/if}
        </p>
      </InlineImage>
    {:else if node.type === 'panel'}
      <Panel state={node.state} framed={node.framed}><RichNodes nodes={node.nodes} /></Panel>
    {:else if node.type === 'list'}
      <svelte:element
        this={node.start === undefined ? 'ul' : 'ol'}
        class="list"
        start={node.start}
        style:--indent={Math.min(Math.max(node.indent, 0), indentMax)}
      >
        {#each node.items as body, n (n)}<li><Body {body} enlarge={false} /></li>{/each}
      </svelte:element>
    {:else if node.type === 'table'}
      <!-- Focusable so that keyboard users can scroll a wide table. -->
      <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
      <div class="table" role="group" tabindex="0" aria-label={s.table}>
        <table>
          <tbody>
            {#each node.rows as row, r (r)}
              <tr>
                {#each row as body, c (c)}
                  <svelte:element
                    this={r === 0 && body.length ? 'th' : 'td'}
                    class="cell"
                    style:text-align={node.align[c]}
                  >
                    <Body {body} enlarge={false} />
                  </svelte:element>
                {/each}
              </tr>
            {/each}
          </tbody>
        </table>
      </div>
    {:else if node.type === 'attachment'}
      <div class="attachment" style:border-color={node.color}><RichNodes nodes={node.nodes} /></div>
    {:else if node.type === 'unsupported'}
      <p class="note labelled"><Icon icon={Info} size={14} />{s.unsupported(node.name)}</p>
    {/if}
  {/each}
</div>

<style>
  .nodes {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s1);
    overflow-wrap: anywhere;
  }

  .header {
    font-size: var(--large);
    font-weight: var(--strong);
  }

  .note {
    display: flex;
    flex-wrap: wrap;
    gap: 0 var(--s3);
    color: var(--quiet);
    font-size: var(--small);
  }

  .note > div {
    min-width: 0;
  }

  .labelled {
    display: flex;
    flex-wrap: nowrap;
    align-items: center;
    gap: var(--s1);
  }

  hr {
    margin: var(--s1) 0;
    border: 0;
    border-top: 1px solid var(--line);
  }

  .fields {
    display: grid;
    grid-template-columns: repeat(2, minmax(0, 1fr));
    gap: var(--s2) var(--s4);
    padding-block: var(--s1);
  }

  .wide {
    grid-column: 1 / -1;
  }

  .section {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s1) var(--s4);
  }

  .main {
    flex: 1 1 18rem;
    min-width: 0;
  }

  .accessory {
    max-width: min(100%, 16rem);
  }

  .accessory :global(a > img) {
    max-height: 6rem;
  }

  /* Checkboxes and radio buttons belong below their question. */
  .accessory:has(:global([type='checkbox'], [type='radio'])) {
    flex-basis: 100%;
    max-width: 100%;
  }

  .list {
    margin: 0;
    padding-inline-start: calc((var(--indent) + 1) * var(--s6));
  }

  .table {
    overflow-x: auto;
  }

  table {
    border-collapse: collapse;
  }

  .cell {
    padding: var(--s1) var(--s2);
    border: 1px solid var(--line);
    text-align: start;
    vertical-align: top;
  }

  /* A narrow table scrolls instead of breaking words. */
  .cell :global(p) {
    overflow-wrap: normal;
  }

  .attachment {
    margin-top: 2px;
    padding: 2px var(--s3);
    border-inline-start: 4px solid var(--line);
  }
</style>
