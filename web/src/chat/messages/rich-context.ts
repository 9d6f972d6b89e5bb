import { getContext, setContext, type Snippet } from 'svelte'
import type { RichControl } from '../model/rich-types'

type ControlsRenderer = Snippet<[readonly RichControl[]]>

const key = Symbol()

/** Replaces the disabled controls of the nodes below the calling component. */
export const setControlsRenderer = (renderer: ControlsRenderer) => setContext(key, renderer)
export const getControlsRenderer = () => getContext<ControlsRenderer | undefined>(key)
