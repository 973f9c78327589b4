/**
 * What the address of a dashboard's page says: the time range, its zone, the refresh and the choices of the variables. The
 * browser remembers all but the zone for the next visit.
 */
import { useLayoutEffect, useMemo } from 'preact/hooks'
import { periodZone, timeRange } from '../explorer/query-spec'
import { type Range, rangeText } from '../influxql/range'
import { readPreference, writePreference } from '../preferences'
import { link, route, setRoute } from '../route'
import { setZone, type Zone, zone, zoneName } from '../time/zone'
import type { Dashboard } from './document'
import { withStringLiterals } from './queries/parameters'
import { withLiterals } from './queries/references'
import type { QueryRequest } from './queries/request'
import { labelsOfFormerNames } from './variable-names'

type Parameters = Record<string, string>

const VARIABLE_PREFIX = 'v.'
/** Marks the entries of the browser's history whose address has all choices, to tell the Back button from a link. */
const COMPLETE = 'dashboard visited'

/** The range that the viewer has last picked from the list. */
let pickedRange: string | undefined

export const dashboardLink = (id: string): string => link('dashboards', { id })

/** Adds the dashboard's own range and refresh, and the labels of renamed variables, unless the viewer has chosen others. */
export function withOpening(chosen: Parameters, { opensWith, variables }: Dashboard): Parameters {
  const inherited = labelParameters(labelsOfFormerNames(variables, chosenLabels(chosen)))
  return { ...opensWith, ...inherited, ...chosen }
}

export const chosenRange = (parameters: Parameters): Range => timeRange(parameters)

export const withoutZone = (parameters: Parameters): Parameters =>
  Object.fromEntries(Object.entries(parameters).filter(([key]) => key !== 'zone'))

export function chosenLabels(parameters: Parameters): Map<string, string> {
  const labels = Object.entries(parameters)
    .filter(([key]) => key.startsWith(VARIABLE_PREFIX))
    .map(([key, label]): [string, string] => [key.slice(VARIABLE_PREFIX.length), label])
  return new Map(labels)
}

export const labelParameters = (labels: [name: string, label: string][]): Parameters =>
  Object.fromEntries(labels.map(([name, label]) => [VARIABLE_PREFIX + name, label]))

/** Changes some parameters. The browser's Back button undoes that. */
export function choose(change: Parameters): void {
  setRoute({ page: 'dashboards', parameters: { ...route.value.parameters, ...change } }, 'pushState', COMPLETE)
}

export function pickRange(range: Range): void {
  pickedRange = rangeText(range)
  choose({ range: pickedRange })
}

export function pickZone(picked: Zone): void {
  setZone(picked)
  choose({ zone: zoneName(picked) })
}

/** A fixed range from a drag or a link is a passing look. If it were remembered, later visits would show old values. */
function remember(key: string, parameters: Parameters): void {
  const choices = new URLSearchParams(withoutZone(parameters))

  if ('from' in chosenRange(parameters) && parameters.range !== pickedRange) {
    const earlier = new URLSearchParams(readPreference(key)).get('range')
    if (earlier) choices.set('range', earlier)
    else choices.delete('range')
  }
  writePreference(key, choices.toString())
}

/** Adds to the parameters of a link the choices of the last visit and the browser's zone, and remembers the result. */
export function useRememberedChoices(id: string, given: Parameters): Parameters {
  const key = `dashboard ${id}`
  const parameters = useMemo(() => {
    if (history.state === COMPLETE) return given

    const remembered = Object.fromEntries(new URLSearchParams(readPreference(key)))
    return { id, ...remembered, zone: zoneName(zone.value), ...given }
  }, [id, key, given])

  useLayoutEffect(() => {
    remember(key, parameters)
    // The user may have left the page since it was drawn.
    const isCurrent = route.value.parameters === given
    if (isCurrent && parameters !== given) setRoute({ page: 'dashboards', parameters }, 'replaceState', COMPLETE)
  }, [key, given, parameters])

  return parameters
}

export const chooseVariable = (name: string, label: string): void => choose({ [VARIABLE_PREFIX + name]: label })

/** Makes guessed labels the viewer's choices, so that a refresh neither repeats the search nor ends it elsewhere. */
export function useKeptGuesses(parameters: Parameters, guesses: [name: string, label: string][]): void {
  useLayoutEffect(() => {
    if (guesses.length === 0 || route.value.parameters !== parameters) return

    const change = labelParameters(guesses)
    setRoute({ page: 'dashboards', parameters: { ...parameters, ...change } }, 'replaceState', COMPLETE)
  })
}

/** The address of a cell's query on the Query page, with the values that its variables have now. */
export function queryLink({ query, language, database, retentionPolicy, values }: QueryRequest, range: Range): string {
  const byName = new Map(values)
  const isFlux = (language ?? 'flux') === 'flux'

  return link('query', {
    lang: language ?? 'flux',
    db: database,
    rp: retentionPolicy,
    range: rangeText(range),
    zone: periodZone(range),
    q: isFlux ? withLiterals(query, byName) : withStringLiterals(query, language, byName),
  })
}
