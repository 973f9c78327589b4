import { useEffect } from 'preact/hooks'
import { Shared, useShared } from './shared'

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

/** The part of the address that `route` stands for. `location.hash` changes some time before its event arrives. */
let routeAddress = location.hash
route.listen(() => {
  routeAddress = location.hash
  delete document.documentElement.dataset.address
})

/**
 * Marks the address that the page has rendered, as `data-address` of the root element. The browser tests wait for it. The
 * mark is set in an effect, so the effects of the page's parts have run by then.
 */
export function useAddressMark(isRendered: boolean): void {
  const rendered = useShared(route)
  useEffect(() => {
    if (isRendered && rendered === route.value) document.documentElement.dataset.address = routeAddress
  }, [isRendered, rendered])
}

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
