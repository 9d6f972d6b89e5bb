export function channelPath(channelId: string): string {
  return `/api/v1/channels/${encodeURIComponent(channelId)}`
}

export function messagePath(channelId: string, messageId: string): string {
  return `${channelPath(channelId)}/messages/${encodeURIComponent(messageId)}`
}

export function filePath(fileId: string): string {
  return `/api/v1/files/${encodeURIComponent(fileId)}`
}

export const uploadsPath = '/api/v1/uploads'

export function uploadPath(id: string): string {
  return `${uploadsPath}/${encodeURIComponent(id)}`
}

export const emojiPath = '/api/v1/emoji'
