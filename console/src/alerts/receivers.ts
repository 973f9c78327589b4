/** The receivers of the package `hyperbytedb/alert`, and whether the node may reach one. */

/** Each function of the package, with the URL that its secret typically holds. */
export const RECEIVERS = {
  slack: { label: 'Slack', example: 'https://hooks.slack.com/services/…' },
  discord: { label: 'Discord', example: 'https://discord.com/api/webhooks/…' },
  teams: { label: 'Teams', example: 'https://HOST/workflows/…' },
  telegram: { label: 'Telegram', example: 'https://api.telegram.org/botTOKEN/sendMessage' },
  ntfy: { label: 'ntfy', example: 'https://ntfy.sh/TOPIC' },
  webhook: { label: 'a webhook', example: 'https://HOST/PATH' },
} as const

export type ReceiverKind = keyof typeof RECEIVERS

export interface Receiver {
  kind: ReceiverKind
  /** The name of the secret that holds the URL. */
  secret: string
  /** Only Telegram has one. */
  chat: string
  /** A URL that is not stored yet. Saving creates the secret with it. */
  newUrl?: string
}

export const isReceiverKind = (text: string): text is ReceiverKind => Object.hasOwn(RECEIVERS, text)

/** It is random, because a name that is free may still be in the script of another alert, whose secret was deleted. */
export function newSecretName(prefix: string): string {
  const digits = [...crypto.getRandomValues(new Uint8Array(3))].map((byte) => byte.toString(16).padStart(2, '0'))
  return `${prefix}-${digits.join('')}`
}

export const withNewUrl = (kind: ReceiverKind, chat = '', newUrl = ''): Receiver => ({
  kind,
  secret: newSecretName(kind),
  chat,
  newUrl,
})

function originOf(url: string): string | undefined {
  try {
    return /^https?:\/\//i.test(url) ? new URL(url).origin : undefined
  } catch {
    return undefined
  }
}

export function receiverProblem({ kind, chat, newUrl }: Receiver): string | undefined {
  if (newUrl !== undefined && !originOf(newUrl)) return 'Paste the URL of the receiver, with https:// or http://.'
  return kind === 'telegram' && !chat.trim() ? 'Enter the id of the chat.' : undefined
}

/**
 * The origin that must be allowed before the receiver gets anything. The URL in a stored secret is unknown, so only an
 * empty list certainly lacks it, and the usual origin stands in for it.
 */
export function missingOrigin({ kind, newUrl }: Receiver, allowed: string[]): string | undefined {
  if (newUrl === undefined) return allowed.length ? undefined : RECEIVERS[kind].example.split('/', 3).join('/')

  const origin = originOf(newUrl)
  return origin && !allowed.includes(origin) ? origin : undefined
}

/** The setting with all origins, since a second line of this key would be an error. */
export const allowListSetting = (origins: string[]): string =>
  `[notifications]\nallowed_origins = [${origins.map((origin) => JSON.stringify(origin)).join(', ')}]`
