/** The link of a display. Its token is behind the `#`, which reaches no server and so no log. */
import { readPreference, writePreference } from '../preferences'
import { link, route, setRoute } from '../route'
import { nodeKey, nodeUrl } from '../server/node-url'

export const DISPLAY_PAGE = 'display'

export const displayUrl = (parameters: Record<string, string | undefined>): string =>
  `${nodeUrl()}console/${link(DISPLAY_PAGE, parameters)}`

/** Moves the token from the address into the browser's storage, and returns the token of the address's dashboard. */
export function takeToken(): string | undefined {
  const { token, ...parameters } = route.value.parameters
  const key = nodeKey('display', parameters.id ?? '')
  // A header cannot have other characters, and no token of this dialog has them.
  if (!token || !/^[!-~]+$/.test(token)) return readPreference(key)

  writePreference(key, token)
  // If the browser blocks storage, only the address can bring the token through a restart.
  if (readPreference(key) === token) setRoute({ page: DISPLAY_PAGE, parameters }, 'replaceState')
  return token
}
