import { a } from '../strings'
import type { BotTokens, WebhookWithPath } from './api'

export const baseUrlField = () => ({ label: a.baseUrl, value: `${location.origin}/slack/api/`, hint: a.baseUrlHint })

/** Returns the content of the dialog that shows a bot's new tokens. */
export function revealTokens(bot: BotTokens) {
  const secrets = [
    { label: a.botToken, value: bot.token, hint: a.botTokenHint },
    { label: a.appToken, value: bot.app_token, hint: a.appTokenHint },
    ...(bot.signing_secret ? [{ label: a.signingSecret, value: bot.signing_secret, hint: a.signingSecretHint }] : []),
    baseUrlField(),
  ]
  return { title: a.tokensOf(bot.name), text: a.tokensShownOnce, secrets }
}

/** Returns the content of the dialog that shows a webhook's new URL. */
export function revealUrl({ path, channel_name }: WebhookWithPath) {
  const secrets = [{ label: a.webhookUrl, value: location.origin + path, hint: a.webhookUrlHint }]
  return { title: a.webhookFor(channel_name), text: a.webhookShownOnce, secrets }
}
