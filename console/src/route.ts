import { Shared } from './shared'

/** The page and its parameters, in the part of the address behind `#`, which no proxy sees. */
export interface Route {
  page: string
  parameters: Record<string, string>
}

function routeOf(hash: string): Route {
  const [page = '', search = ''] = hash.replace(/^#\/?/, '').split(/\?(.*)/s)
  return { page, parameters: Object.fromEntries(new URLSearchParams(search)) }
}

export const route = new Shared(routeOf(location.hash))
addEventListener('hashchange', () => {
  route.value = routeOf(location.hash)
})

/** The address of a page, without parameters that are empty. */
export function link(page: string, parameters: Record<string, string | undefined> = {}): string {
  const given = Object.entries(parameters).filter((entry): entry is [string, string] => !!entry[1])
  const search = new URLSearchParams(given).toString()
  return `#/${page}${search && `?${search}`}`
}

export function go(page: string, parameters?: Record<string, string | undefined>) {
  location.hash = link(page, parameters)
}

/** Like `go`, but the route changes at once. `state` marks the entry of the browser's history. */
export function setRoute(next: Route, method: 'pushState' | 'replaceState', state: unknown = null): void {
  history[method](state, '', link(next.page, next.parameters))
  route.value = next
}
