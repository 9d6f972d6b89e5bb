<script lang="ts">
  import Line from '../messages/Line.svelte'
  import { parseTopic } from '../model/topic'

  let { text }: { text: string } = $props()
</script>

<Line content={parseTopic(text)} />
