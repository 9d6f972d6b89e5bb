import { allPages } from '../../model/pages'
import type { Workspace } from '../../model/types'

export interface Bot {
  id: string
  name: string
  display_name: string
  scopes: string[]
  inactive?: boolean
  created_by?: string
  created_ts: string
}

export interface BotTokens extends Bot {
  token: string
  app_token: string
}

export interface Command {
  name: string
  bot_user_id: string
  description?: string
  usage_hint?: string
}

export interface Webhook {
  id: string
  name: string
  channel_name: string
  locked?: boolean
  created_by?: string
  created_ts: string
}

/** A webhook with its secret path, which the server returns only once. */
export interface WebhookWithPath extends Webhook {
  path: string
}

/** The bots and webhooks whose current secrets a user created or replaced. */
export interface UserIntegrations {
  bots: Bot[]
  webhooks: Webhook[]
}

const botsPath = '/api/v1/admin/bots'
const webhooksPath = '/api/v1/admin/webhooks'
const botPath = (id: string) => `${botsPath}/${encodeURIComponent(id)}`
const commandPath = (name: string) => `/api/v1/admin/commands/${encodeURIComponent(name)}`

/** Returns the bots, and the scopes that a bot can have. */
export async function listBots({ api }: Workspace): Promise<{ bots: Bot[]; scopes: string[] }> {
  const pages = await allPages<{ bots: Bot[]; scopes: string[] }>(api, botsPath)
  return { bots: pages.flatMap((page) => page.bots), scopes: pages[0]?.scopes ?? [] }
}

export function createBot(
  { api }: Workspace,
  bot: { name: string; display_name: string; scopes: readonly string[]; channel_ids: string[] },
): Promise<BotTokens> {
  return api.post(botsPath, bot, { idempotent: false })
}

export function setScopes({ api }: Workspace, id: string, scopes: readonly string[]): Promise<Bot> {
  return api.call('PATCH', botPath(id), { body: { scopes } })
}

export function rotateTokens({ api }: Workspace, id: string): Promise<BotTokens> {
  return api.post(`${botPath(id)}/rotate`, {}, { idempotent: false })
}

export function revokeBot({ api }: Workspace, id: string): Promise<unknown> {
  return api.call('DELETE', botPath(id))
}

export async function listCommands({ api }: Workspace): Promise<Command[]> {
  return (await api.get<{ commands: Command[] }>('/api/v1/commands')).commands
}

export function putCommand({ api }: Workspace, { name, ...body }: Command): Promise<Command> {
  return api.call('PUT', commandPath(name), { body })
}

export function deleteCommand({ api }: Workspace, name: string): Promise<unknown> {
  return api.call('DELETE', commandPath(name))
}

export async function listWebhooks({ api }: Workspace): Promise<Webhook[]> {
  return (await allPages<{ webhooks: Webhook[] }>(api, webhooksPath)).flatMap((page) => page.webhooks)
}

export function createWebhook(
  { api }: Workspace,
  webhook: { channel_id: string; name?: string; locked: boolean },
): Promise<WebhookWithPath> {
  return api.post(webhooksPath, webhook, { idempotent: false })
}

export function revokeWebhook({ api }: Workspace, id: string): Promise<unknown> {
  return api.call('DELETE', `${webhooksPath}/${encodeURIComponent(id)}`)
}

export function rotateWebhook({ api }: Workspace, id: string): Promise<WebhookWithPath> {
  return api.post(`${webhooksPath}/${encodeURIComponent(id)}/rotate`, {}, { idempotent: false })
}

export async function integrationsOf({ api }: Workspace, userId: string): Promise<UserIntegrations> {
  const pages = await allPages<UserIntegrations>(api, `/api/v1/admin/users/${encodeURIComponent(userId)}/integrations`)
  return { bots: pages.flatMap((page) => page.bots), webhooks: pages.flatMap((page) => page.webhooks) }
}
