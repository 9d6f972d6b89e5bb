export { splitCards } from './links'
export { default as Previews } from './Previews.svelte'
export { default as Quote } from './Quote.svelte'
