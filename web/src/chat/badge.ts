/**
 * Updates the favicon to indicate mentions or unread messages, and shows the mention count on the installed app's icon.
 */
export function showBadge(mentions: number, unread: boolean): void {
  const link = document.querySelector<HTMLLinkElement>('link[rel="icon"]')
  if (link) link.href = mentions > 0 ? '/icon-mention.svg' : unread ? '/icon-unread.svg' : '/icon.svg'
  // The Badging API works only in some browsers, and only for an installed app.
  if ('setAppBadge' in navigator) {
    void (mentions > 0 ? navigator.setAppBadge(mentions) : navigator.clearAppBadge()).catch(() => undefined)
  }
}
