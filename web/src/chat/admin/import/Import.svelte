<script lang="ts">
  import { KeyRound, MailPlus, Upload } from 'lucide'
  import { untrack } from 'svelte'
  import Button from '../../../ui/Button.svelte'
  import Notice from '../../../ui/Notice.svelte'
  import Progress from '../../../ui/Progress.svelte'
  import Select from '../../../ui/Select.svelte'
  import { formatSize } from '../../files/format'
  import type { Workspace } from '../../model/types'
  import { getNavigation } from '../../navigation.svelte'
  import { t } from '../../t'
  import InviteAll from '../invitations/InviteAll.svelte'
  import { loaded } from '../resource.svelte'
  import Section from '../Section.svelte'
  import { getMethods } from '../sign-in/api'
  import { a } from '../strings'
  import { importJobOf } from './job.svelte'
  import Notes from './Notes.svelte'
  import Plan from './Plan.svelte'
  import { i, totalsOf } from './strings'

  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()
  const job = untrack(() => importJobOf(workspace))
  const methods = loaded(() => getMethods(workspace))

  let picker = $state<HTMLInputElement>()
  let inviting = $state(false)

  function picked() {
    const file = picker?.files?.[0]
    if (file) void job.upload(file)
  }

  const status = $derived.by(() => {
    const { activity, transfer, progress } = job
    if (activity === 'uploading') {
      const { sent, size } = transfer
      return { text: i.uploading(formatSize(sent), formatSize(size)), value: sent, max: size }
    }
    if (activity !== 'importing' || !progress?.total_messages) return { text: i.reading }
    const { messages, total_messages, files, total_files } = progress
    const text = i.messagesDone(messages, total_messages) + (total_files ? ` ${i.filesDone(files, total_files)}` : '')
    return { text, value: messages, max: total_messages }
  })
</script>

{#if !workspace.me.owner}
  <Notice>{i.ownersOnly}</Notice>
{:else if job.activity === 'uploading' || job.activity === 'importing' || (job.activity && !job.plan)}
  <Section title={job.file?.name} hint={i.keepOpen}>
    <Progress label={i.progress} value={status.value} max={status.max} />
    <p>{status.text}</p>
    <div><Button onclick={() => job.stop()}>{i.stop}</Button></div>
  </Section>
{:else if job.result}
  <Section title={i.finished} hint={i.imported(totalsOf(job.result))}>
    <p>{i.nextSteps}</p>
    <div class="buttons">
      <Button kind="primary" icon={MailPlus} onclick={() => (inviting = true)}>{a.inviteAll}</Button>
      <Button icon={KeyRound} onclick={() => nav.openAdmin('sign-in')}>{i.setUpSso}</Button>
      <Button onclick={() => job.reset()}>{i.importAnother}</Button>
    </div>
  </Section>
  <Notes product={job.result.product} notes={job.result.notes} />
{:else if job.file}
  <Section title={job.file.name}>
    {#snippet actions()}
      <Button disabled={!!job.activity} onclick={() => job.reset()}>{i.discard}</Button>
    {/snippet}
    {#if job.problem}<Notice kind="bad">{job.problem}</Notice>{/if}
    {#if job.teams}
      <div inert={!!job.activity}>
        <Select
          label={i.team}
          hint={i.teamHint}
          options={[
            ['', i.choose],
            ...job.teams.map(
              ({ name, display_name }) => [name, display_name ? `${display_name} (${name})` : name] as const,
            ),
          ]}
          bind:value={() => job.options.team ?? '', (name) => void job.chooseTeam(name)}
        />
      </div>
    {/if}
    {#if job.workspaces}
      <Select
        label={i.slackWorkspace}
        hint={i.slackWorkspaceHint}
        options={[['', i.choose], ...job.workspaces.map((name) => [name, name] as const)]}
        bind:value={
          () => job.options.slack_workspace, (name) => ((job.options.slack_workspace = name), void job.check())
        }
      />
    {:else if !job.plan && (!job.teams || job.options.team)}
      <div><Button kind="primary" onclick={() => job.check()}>{job.problem ? t.tryAgain : i.review}</Button></div>
    {/if}
    {#if job.plan}<p>{i.planned(totalsOf(job.plan))}</p>{/if}
  </Section>
  {#if job.plan}<Plan {job} plan={job.plan} />{/if}
{:else}
  <Section hint={i.intro}>
    <ol>
      {#each i.steps as step (step)}<li>{step}</li>{/each}
    </ol>
    <input type="file" accept=".zip,.jsonl,.json,application/zip" hidden bind:this={picker} onchange={picked} />
    <div><Button kind="primary" icon={Upload} onclick={() => picker?.click()}>{i.chooseFile}</Button></div>
    {#if job.problem}<Notice kind="bad">{job.problem}</Notice>{/if}
    <p>{i.tooLarge}</p>
  </Section>
{/if}
{#if inviting}<InviteAll {workspace} mail={methods.value?.mail} onclose={() => (inviting = false)} />{/if}

<style>
  ol {
    margin: 0;
    padding-inline-start: var(--s6);
    list-style: decimal;
  }

  .buttons {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s2);
  }
</style>
