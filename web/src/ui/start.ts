import { mount, type Component } from 'svelte'
import { language } from './language.svelte'
import { appearance } from './appearance.svelte'
import './theme.css'

/** Mounts a client's root component with the user's theme and language. */
export async function start<Props extends Record<string, unknown>>(page: Component<Props>, props: Props) {
  const target = document.getElementById('app')
  if (!target) throw new Error('index.html has no #app')
  appearance.start()
  await language.start()
  mount(page, { target, props })
}
