/** Everything that the chat shows for apps. Load it with `appsUi`. */
export { default as AppDialogs } from './AppDialogs.svelte'
export { default as AppList } from './AppList.svelte'
export { default as AppMessage } from './AppMessage.svelte'
export { default as AppTabs } from './AppTabs.svelte'
export { default as ShortcutMenu } from './ShortcutMenu.svelte'
export { findShortcuts, messageShortcuts } from './shortcuts'
