export function channelPath(channelId: string): string {
  return `/api/v1/channels/${encodeURIComponent(channelId)}`
}

export function messagePath(channelId: string, messageId: string): string {
  return `${channelPath(channelId)}/messages/${encodeURIComponent(messageId)}`
}
