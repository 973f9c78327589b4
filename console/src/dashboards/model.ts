/** What a cell's stored options mean. The views and the editor know a cell only through this model. */
import type { Language } from '../language'
import { asList, asNumber, asRecord, asRecords, asText, type CellQuery, type DashboardCell } from './document'

/** The kinds of cell that are drawn, with their names in the menu. */
export const KINDS = {
  Xy: 'Chart',
  Mosaic: 'States',
  Single_Stat: 'Single value',
  Single_Stat_Plus_Line: 'Single value and chart',
  Gauge: 'Gauge',
  Table: 'Table',
  Markdown: 'Note',
}

export type Kind = keyof typeof KINDS

/** InfluxDB's limit. */
export const DECIMAL_PLACES_MAX = 10

/** The limits of a gauge that has none of its own. */
export const GAUGE_LIMITS = { min: 0, max: 100 }

const FACTORS = new Map([
  ['10', 1000],
  ['2', 1024],
])

/** `y2` is the axis on the right. */
export type AxisName = 'x' | 'y' | 'y2'

export interface AxisOptions {
  label: string
  prefix: string
  suffix: string
  /** The factor from one unit's prefix to the next, such as from k to M. */
  factor?: number
  min?: number
  max?: number
}

export interface Threshold {
  type: string
  value: number
  /** A CSS colour. */
  colour: string
  isBase: boolean
  /** Its place among the cell's stored colours. */
  index: number
}

export interface QueryModel {
  source: CellQuery
  isOnRightAxis: boolean
  /** The name that the user has given its lines. */
  label: string
  /** The builder's `Selection` as JSON, if the builder has made the query. */
  selection?: string
}

export interface CellModel {
  /** Missing for a kind that is not drawn. */
  kind?: Kind
  storedKind: string
  title: string
  note: string
  showsNoteIfEmpty: boolean
  queries: QueryModel[]
  geometry: 'line' | 'step' | 'bar'
  isStacked: boolean
  isShaded: boolean
  isRanking: boolean
  xCol: string
  yCol: string
  axes: Record<AxisName, AxisOptions>
  prefix: string
  suffix: string
  /** Missing if the cell does not fix them. */
  decimalPlaces?: number
  /** In their stored order. */
  colours: Threshold[]
  columns: { name: string; heading: string; isVisible: boolean }[]
  sortBy: string
}

function languageOf(name: unknown): Language | undefined {
  return name === 'influxql' || name === 'sql' || name === 'flux' ? name : undefined
}

function readQuery(query: Record<string, unknown>): QueryModel {
  return {
    source: {
      query: asText(query.query),
      language: languageOf(query.language),
      database: asText(query.database) || undefined,
      retentionPolicy: asText(query.retentionPolicy) || undefined,
    },
    isOnRightAxis: query.axis === 'y2',
    label: asText(query.label),
    selection: asText(query.selection) || undefined,
  }
}

function readAxis(cell: DashboardCell, name: AxisName): AxisOptions {
  const axis = asRecords(cell.axes).find((axis) => axis.name === name) ?? {}
  const [min, max] = asList(axis.domain).map(asNumber)

  return {
    label: asText(axis.label),
    prefix: asText(axis.prefix),
    suffix: asText(axis.suffix),
    factor: FACTORS.get(String(axis.base)),
    min,
    max,
  }
}

/** A template leaves out a value of 0. */
function readColour({ type, value, hex, id }: Record<string, unknown>, index: number): Threshold {
  return {
    type: asText(type),
    value: asNumber(value) ?? 0,
    colour: /^#([\da-f]{3}){1,2}$/i.test(asText(hex)) ? asText(hex) : 'var(--accent)',
    isBase: id === 'base',
    index,
  }
}

function readDecimalPlaces({ decimalPlaces, enforceDecimals }: DashboardCell): number | undefined {
  const digits = enforceDecimals === false ? undefined : asNumber(decimalPlaces)
  return digits === undefined ? undefined : Math.min(Math.max(Math.round(digits), 0), DECIMAL_PLACES_MAX)
}

function readGeometry({ geom }: DashboardCell): CellModel['geometry'] {
  if (geom === 'bar') return 'bar'
  return asText(geom).startsWith('step') ? 'step' : 'line'
}

export function readCell(cell: DashboardCell): CellModel {
  const storedKind = asText(cell.kind)

  return {
    kind: (Object.keys(KINDS) as Kind[]).find((kind) => kind.toLowerCase() === storedKind.toLowerCase()),
    storedKind,
    title: asText(cell.name),
    note: asText(cell.note),
    showsNoteIfEmpty: cell.noteOnEmpty === true,
    queries: asRecords(cell.queries).map(readQuery),
    geometry: readGeometry(cell),
    isStacked: cell.position === 'stacked' || cell.geom === 'stacked',
    isShaded: cell.shade === true,
    isRanking: cell.ranking === true,
    xCol: asText(cell.xCol),
    yCol: asText(cell.yCol),
    axes: { x: readAxis(cell, 'x'), y: readAxis(cell, 'y'), y2: readAxis(cell, 'y2') },
    prefix: asText(cell.prefix),
    suffix: asText(cell.suffix),
    decimalPlaces: readDecimalPlaces(cell),
    colours: asRecords(cell.colors).map(readColour),
    columns: asRecords(cell.fieldOptions).map(({ fieldName, displayName, visible }) => ({
      name: asText(fieldName),
      heading: asText(displayName),
      isVisible: visible === true,
    })),
    sortBy: asText(asRecord(cell.tableOptions).sortBy),
  }
}

/** The name that the page shows. InfluxDB shows none for a note, whose name is therefore rarely meaningful. */
export const cellName = ({ kind, title }: CellModel): string =>
  kind === 'Markdown' ? 'Note' : title.trim() || 'Unnamed cell'

/** Whether a cell shows nothing but one value. */
export const isSingleValue = ({ kind }: CellModel): boolean => kind === 'Single_Stat' || kind === 'Gauge'

export const isChart = ({ kind }: CellModel): boolean => kind === 'Xy' || kind === 'Single_Stat_Plus_Line'

export const showsRanking = ({ kind, isRanking }: CellModel): boolean => kind === 'Xy' && isRanking

/** The queries that a cell runs. As in InfluxDB, a single value or a gauge runs only its first. */
export function activeQueries(cell: CellModel): QueryModel[] {
  if (cell.kind === 'Markdown') return []

  const queries = cell.queries.filter(({ source }) => source.query.trim() !== '')
  return isSingleValue(cell) ? queries.slice(0, 1) : queries
}

export const queriesOf = (cell: CellModel): CellQuery[] => activeQueries(cell).map(({ source }) => source)

export const isFromQueryPage = (cell: CellModel): boolean => queriesOf(cell).some(({ language }) => language)
