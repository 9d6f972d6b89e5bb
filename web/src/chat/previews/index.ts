export { splitCards } from './links'
export { default as Previews } from './Previews.svelte'
