/* eslint-disable svelte/prefer-svelte-reactivity -- the collections are temporary */
import type { App, Workspace } from '../model/types'
import { isEmoji } from './lookup'

const storageKey = 'parley.emoji'
const storedMax = 50
/** Each use multiplies the earlier scores by this, so that new habits replace old ones. */
const decay = 0.98

/** The emoji that fill the list, with their symbols, which need no download of the table. */
export const defaultEmoji: Record<string, string> = {
  white_check_mark: '✅',
  eyes: '👀',
  '+1': '👍',
  heart: '❤️',
  tada: '🎉',
}

/** Pairs of an emoji's name and its score, highest first. */
let scores = $state.raw(load())

function load(): (readonly [string, number])[] {
  try {
    return Object.entries(JSON.parse(localStorage.getItem(storageKey) ?? '{}') as Record<string, number>).sort(
      (a, b) => b[1] - a[1],
    )
  } catch {
    return []
  }
}

/** Counts a use of an emoji in this browser. */
export function recordUse(name: string): void {
  const all = new Map(load().map(([other, score]) => [other, score * decay]))
  all.set(name, (all.get(name) ?? 0) + 1)
  scores = [...all].sort((a, b) => b[1] - a[1]).slice(0, storedMax)
  localStorage.setItem(storageKey, JSON.stringify(Object.fromEntries(scores)))
}

/** Returns the names of the most used emoji that exist in a workspace. */
export function frequentEmoji(app: App, workspace: Workspace | undefined, limit: number): string[] {
  const used = scores.map(([name]) => name).filter((name) => defaultEmoji[name] || isEmoji(app, workspace, name))
  return [...new Set([...used, ...Object.keys(defaultEmoji)])].slice(0, limit)
}
