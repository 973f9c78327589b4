/** The editor's changes to a stored cell. Each touches only the members of its own option, under InfluxDB's names. */
import type { QuerySpec } from '../../explorer/query-spec'
import { asList, asRecord, asRecords, type DashboardCell } from '../document'
import { type CellModel, GAUGE_LIMITS, isChart, type Kind, type QueryModel, readCell, type Threshold } from '../model'
import { specForKind } from './starting-query'

type Members = Record<string, unknown>

export type ValueAxis = 'y' | 'y2'
export type Limit = 'min' | 'max'

export const COLOURS = {
  Green: '#32B08C',
  Yellow: '#FFD255',
  Orange: '#F48D38',
  Red: '#DC4E58',
  Blue: '#00C9FF',
  Purple: '#9394FF',
}

/** A single value's base colour must lie below every threshold, and a threshold may be negative. */
const BASE_COLOUR = { id: 'base', type: 'text', hex: COLOURS.Blue, value: -1e18 }

const chart = (geom: string, position = 'overlaid'): Members & { kind: Kind } => ({ kind: 'Xy', geom, position })

/** The kinds that the editor offers, with the members that make them. */
export const LOOKS = {
  Lines: chart('line'),
  Steps: chart('step'),
  Bars: chart('bar'),
  'Stacked lines': chart('line', 'stacked'),
  'Stacked bars': chart('bar', 'stacked'),
  Ranking: { kind: 'Xy', ranking: true },
  States: { kind: 'Mosaic' },
  'Single value': { kind: 'Single_Stat' },
  'Single value and chart': { kind: 'Single_Stat_Plus_Line' },
  Gauge: { kind: 'Gauge' },
  Table: { kind: 'Table' },
  Note: { kind: 'Markdown' },
}

export type Look = keyof typeof LOOKS

/** `undefined` for a kind that is not drawn. */
export function lookOf({ kind, geometry, isStacked, isRanking }: CellModel): Look | undefined {
  if (kind !== 'Xy') return (Object.keys(LOOKS) as Look[]).find((look) => LOOKS[look].kind === kind)
  if (isRanking) return 'Ranking'
  if (isStacked) return geometry === 'bar' ? 'Stacked bars' : 'Stacked lines'

  return ({ line: 'Lines', step: 'Steps', bar: 'Bars' } as const)[geometry]
}

/** Changes the entry at `index`, or adds one if there is none. */
function withEntry(list: unknown, index: number, change: Members): unknown[] {
  const entries = asList(list)
  if (index < 0 || index >= entries.length) return [...entries, change]

  return entries.map((entry, at) => (at === index ? { ...asRecord(entry), ...change } : entry))
}

export function withoutEntry(cell: DashboardCell, list: 'queries' | 'colors', index: number): DashboardCell {
  return { ...cell, [list]: asList(cell[list]).filter((_, at) => at !== index) }
}

function withAxis(cell: DashboardCell, name: ValueAxis, change: Members): DashboardCell {
  const index = asRecords(cell.axes).findIndex((axis) => axis.name === name)
  return { ...cell, axes: withEntry(cell.axes, index, { name, ...change }) }
}

export function unitOf(cell: CellModel, axis: ValueAxis): string {
  const isOfAxis = axis === 'y2' || cell.kind === 'Xy'
  return (isOfAxis ? cell.axes[axis].suffix : cell.suffix).trimStart()
}

export function withUnit(cell: DashboardCell, axis: ValueAxis, unit: string): DashboardCell {
  const suffix = unit === '' || unit === '%' ? unit : ` ${unit}`
  const model = readCell(cell)
  const withSuffix = axis === 'y' && model.kind !== 'Xy' ? { ...cell, suffix } : cell

  return isChart(model) ? withAxis(withSuffix, axis, { suffix }) : withSuffix
}

/** Sets the members that make a kind. The unit follows into a kind that stores it elsewhere. */
export function withKind(cell: DashboardCell, members: Members): DashboardCell {
  const changed = { ...cell, ...members }
  const unit = unitOf(readCell(cell), 'y')
  return unit && unit !== unitOf(readCell(changed), 'y') ? withUnit(changed, 'y', unit) : changed
}

/** Built queries follow the kind only in the editor, where the user sees them change. */
export function withLook(cell: DashboardCell, look: Look): DashboardCell {
  let changed = withKind(cell, { ranking: undefined, ...LOOKS[look] })
  const before = readCell(cell)
  const after = readCell(changed)

  for (const [index, spec] of before.queries.map(specOf).entries()) {
    const suited = specForKind(spec, before, after)
    if (suited.q !== spec.q) changed = withSpec(changed, index, suited)
  }
  return changed
}

export function withDecimalPlaces(cell: DashboardCell, decimalPlaces: number | undefined): DashboardCell {
  return { ...cell, decimalPlaces, enforceDecimals: decimalPlaces !== undefined }
}

const gaugeLimit = (cell: CellModel, limit: Limit): Threshold | undefined =>
  cell.colours.find(({ type }) => type === limit)

export const limitOf = (cell: CellModel, axis: ValueAxis, limit: Limit): number | undefined =>
  cell.kind === 'Gauge' ? gaugeLimit(cell, limit)?.value : cell.axes[axis][limit]

export function withLimit(
  cell: DashboardCell,
  axis: ValueAxis,
  limit: Limit,
  value: number | undefined,
): DashboardCell {
  const model = readCell(cell)
  if (model.kind !== 'Gauge') {
    const min = limit === 'min' ? value : model.axes[axis].min
    const max = limit === 'max' ? value : model.axes[axis].max
    const domain = min === undefined && max === undefined ? undefined : [min ?? null, max ?? null]
    return withAxis(cell, axis, { domain })
  }

  const stored = gaugeLimit(model, limit)
  // A limit is also a colour, which must not be lost while its field is empty.
  if (stored) return withColour(cell, stored.index, { value: value ?? GAUGE_LIMITS[limit] })

  return value === undefined ? cell : withColour(cell, -1, { type: limit, hex: COLOURS.Green, value })
}

/** The colours that begin at a value of the user's choice, in their stored order. */
export function editableThresholds(cell: CellModel): Threshold[] {
  if (cell.kind === 'Gauge') return cell.colours.filter(({ type }) => type === 'threshold')

  const colours = cell.colours.filter(({ type }) => type === 'text' || type === 'background')
  const base = colours.find(({ isBase }) => isBase) ?? colours[0]
  return colours.filter((colour) => colour !== base)
}

export function withColour(cell: DashboardCell, index: number, change: Members): DashboardCell {
  return { ...cell, colors: withEntry(cell.colors, index, change) }
}

/** The first threshold also needs a colour for the values below it. */
export function withNewThreshold(cell: DashboardCell): DashboardCell {
  const model = readCell(cell)
  const threshold = { hex: COLOURS.Red, value: 0 }
  if (model.kind === 'Gauge') {
    const limited = gaugeLimit(model, 'min') ? cell : withLimit(cell, 'y', 'min', 0)
    return withColour(limited, -1, { type: 'threshold', ...threshold })
  }

  const base = model.colours.find(({ type }) => type === 'text' || type === 'background')
  const based = base ? cell : withColour(cell, -1, BASE_COLOUR)
  return withColour(based, -1, { type: base?.type ?? 'text', ...threshold })
}

export function specOf({ source, selection }: QueryModel): QuerySpec {
  return {
    lang: source.language ?? 'flux',
    db: source.database,
    rp: source.retentionPolicy,
    q: source.query,
    selection,
  }
}

export function withQuery(cell: DashboardCell, index: number, change: Members): DashboardCell {
  return { ...cell, queries: withEntry(cell.queries, index, change) }
}

/** A template's script names no language, and must stay so to keep InfluxDB's meaning of its range and its lines. */
export function withSpec(
  cell: DashboardCell,
  index: number,
  { lang, db, rp, q = '', selection }: QuerySpec,
): DashboardCell {
  const isOfTemplate = lang === 'flux' && readCell(cell).queries[index]?.source.language === undefined

  return withQuery(cell, index, {
    query: q,
    ...(!isOfTemplate && { language: lang }),
    database: db || undefined,
    retentionPolicy: rp || undefined,
    selection,
  })
}

/** What keeps the cell from being saved. */
export function problemOf(cell: CellModel): string | undefined {
  if (cell.kind !== 'Gauge' && !isChart(cell)) return undefined

  const fallback =
    cell.kind === 'Gauge' ? GAUGE_LIMITS : { min: Number.NEGATIVE_INFINITY, max: Number.POSITIVE_INFINITY }
  for (const axis of ['y', 'y2'] as const) {
    const min = limitOf(cell, axis, 'min') ?? fallback.min
    const max = limitOf(cell, axis, 'max') ?? fallback.max
    if (min >= max) return `The lower limit, ${min}, must be less than the upper limit, ${max}.`
  }
  return undefined
}
