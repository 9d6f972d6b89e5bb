import { viewInfo } from './views'

/**
 * Loads the parts of the chat that are not in the initial download. Scripts load only from the page's own edge, and
 * these must also work after it has failed. The admin pages, the sign-in pages and highlighting are left out. So is
 * the code for apps, which `appsUi` loads as soon as a workspace has one.
 */
export async function preload(): Promise<void> {
  await Promise.allSettled([
    ...Object.values(viewInfo).map((view) => view !== viewInfo.apps && view.load?.()),
    import('tus-js-client'),
    import('./calls/StartCall.svelte'),
    import('./calls/start'),
    import('./channel/Bookmarks.svelte'),
    import('./channel/EditBookmark.svelte'),
    import('./channel/make-private'),
    import('./commands/TimePreview.svelte'),
    import('./commands/Usage.svelte'),
    import('./commands/describe'),
    import('./commands/run'),
    import('./dialogs/ChannelSettings.svelte'),
    import('./dialogs/DoNotDisturb.svelte'),
    import('./dialogs/EditProfile.svelte'),
    import('./dialogs/Keys.svelte'),
    import('./dialogs/SetStatus.svelte'),
    import('./dialogs/NotificationSettings.svelte'),
    import('./dialogs/Preferences.svelte'),
    import('./dialogs/WhyNotified.svelte'),
    import('./emoji/ManageEmoji.svelte'),
    import('./feeds/FailedNotice.svelte'),
    import('./files/QueuedFiles.svelte'),
    import('./files/media/AnimationBadge.svelte'),
    import('./files/media/MediaCard.svelte'),
    import('./groups/GroupCard.svelte'),
    import('./files/media/NowPlaying.svelte'),
    import('./messages/ActionSheet.svelte'),
    import('./messages/RichInput.svelte'),
    import('./messages/EphemeralMessage.svelte'),
    import('./messages/NonMembers.svelte'),
    import('./messages/RichMessage.svelte'),
    import('./messages/non-members'),
    import('./messages/react'),
    import('./panes/About.svelte'),
    import('./people/Contact.svelte'),
    import('./people/ContactFields.svelte'),
    import('./previews/EditFiles.svelte'),
    import('./previews/Forward.svelte'),
    import('./previews'),
    import('./scheduled/ChooseTime.svelte'),
    import('./scheduled/ReminderActions.svelte'),
    import('./scheduled/Waiting.svelte'),
    import('./scheduled/schedule'),
    import('./share/Share.svelte'),
    import('./sidebar/ItemMenu.svelte'),
    import('./sidebar/SectionName.svelte'),
    import('./sound'),
  ])
}
