/** The link of a display. Its token is behind the `#`, which reaches no server and so no log. */
import { readPreference, writePreference } from '../preferences'
import { link, route, setRoute } from '../route'
import { nodeKey, nodeUrl } from '../server/node-url'

export const DISPLAY_PAGE = 'display'

export const displayUrl = (parameters: Record<string, string | undefined>): string =>
  `${nodeUrl()}console/${link(DISPLAY_PAGE, parameters)}`

const tokenKey = (id = ''): string => nodeKey('display', id)

/** The token in the address, or else the one that the browser has stored for the address's dashboard. */
export function displayToken({ id, token }: Record<string, string>): string | undefined {
  // A header cannot have other characters, and no token of the dialog has them.
  return token && /^[!-~]+$/.test(token) ? token : readPreference(tokenKey(id))
}

/**
 * Moves a token from the address into the browser's storage. Call it once the node has accepted that token, so that a
 * broken link replaces no good one.
 */
export function keepToken(accepted: string): void {
  const { token, ...parameters } = route.value.parameters
  if (token !== accepted) return

  const key = tokenKey(parameters.id)
  writePreference(key, token)
  // If the browser blocks storage, only the address can bring the token through a restart.
  if (readPreference(key) === token) setRoute({ page: DISPLAY_PAGE, parameters }, 'replaceState')
}
