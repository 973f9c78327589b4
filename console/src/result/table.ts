import { withoutCredentials } from '../credentials'
import type { Language } from '../language'
import type { Cell, Series } from '../server/query'
import { timeInZone, type Zone } from '../time/zone'

export interface Column {
  kind: 'name' | 'tag' | 'value'
  name: string
}

/** The series that a row belongs to. */
interface Owner {
  key: string
  name: string
  tags: Record<string, string>
  /** Where the values of each column stand in a row. */
  places: Map<string, number>
}

export interface SeriesRows {
  measurement: string
  /** What tells the series apart from others; empty if there is only one. */
  label: string
  tags: Record<string, string>
  places: Map<string, number>
  rows: Cell[][]
}

/** All rows of a statement, whatever their series. They stay as they came, since there may be very many. */
export class Table {
  columns: Column[] = []
  private readonly cells: Cell[][] = []
  private readonly owners: Owner[] = []
  private readonly names = new Set<string>()
  private readonly tags = new Set<string>()
  private readonly values = new Set<string>()
  private last?: Owner

  constructor(readonly language: Language = 'influxql') {}

  get size(): number {
    return this.cells.length
  }

  add(series: Series) {
    const owner = this.ownerOf(series)
    for (const row of series.values ?? []) {
      this.cells.push(row)
      this.owners.push(owner)
    }
  }

  cell(row: number, column: Column): Cell | undefined {
    const owner = this.owners[row]
    if (!owner) return undefined
    if (column.kind === 'name') return owner.name
    if (column.kind === 'tag') return owner.tags[column.name]
    const place = owner.places.get(column.name)
    return place === undefined ? undefined : this.cells[row]![place]
  }

  /** A cell as text, with times in the given zone. SQL results do not say which columns are times. */
  text(row: number, column: Column, zone: Zone): string {
    const text = cellText(this.cell(row, column))
    const mayBeTime = column.kind === 'value' && (this.language !== 'influxql' || column.name === 'time')
    return mayBeTime ? timeInZone(text, zone) : text
  }

  /** The rows of each series together, as they stand one after the other. */
  *series(): Generator<SeriesRows> {
    for (let begin = 0, end = 0; begin < this.size; begin = end) {
      const owner = this.owners[begin]!
      while (this.owners[end] === owner) end++
      yield {
        measurement: owner.name,
        label: this.label(owner),
        tags: owner.tags,
        places: owner.places,
        rows: this.cells.slice(begin, end),
      }
    }
  }

  /** A table with copies of some rows. A text that was cut from a response would keep all of that in memory. */
  withOnly(kept: Set<Cell[]>): Table {
    const table = new Table(this.language)
    for (const { measurement, tags, places, rows } of this.series()) {
      const values = rows.filter((row) => kept.has(row))
      if (values.length > 0)
        table.add(structuredClone({ name: measurement, tags, columns: [...places.keys()], values }))
    }
    return table
  }

  private label({ name, tags }: Owner): string {
    const shown = Object.entries(tags).map(([key, value]) => `${key}=${value}`)
    return [this.names.size > 1 ? name : '', shown.join(', ')].filter(Boolean).join(' ')
  }

  /** A series may come in several parts, one after the other. */
  private ownerOf({ name = '', tags = {}, columns }: Series): Owner {
    const key = JSON.stringify([name, tags, columns])
    if (this.last?.key === key) return this.last
    const isOfSameColumns =
      this.last?.places.size === columns.length && columns.every((name, at) => this.last!.places.get(name) === at)
    const places = isOfSameColumns ? this.last!.places : new Map(columns.map((name, at) => [name, at]))
    this.last = { key, name, tags, places }
    const known = this.names.size + this.tags.size + this.values.size
    this.names.add(name)
    for (const tag of Object.keys(tags)) this.tags.add(tag)
    if (!isOfSameColumns) for (const column of columns) this.values.add(column)
    if (this.names.size + this.tags.size + this.values.size !== known) this.columns = this.arranged()
    return this.last
  }

  /** The time first, then what names the series, then its values. SQL and Flux keep the order of the statement. */
  private arranged(): Column[] {
    const values = [...this.values].map((name): Column => ({ kind: 'value', name }))
    if (this.language !== 'influxql') return values
    const time = values.filter(({ name }) => name === 'time')
    const name: Column[] = this.names.size > 1 ? [{ kind: 'name', name: 'name' }] : []
    const tags = [...this.tags].map((name): Column => ({ kind: 'tag', name }))
    return [...time, ...name, ...tags, ...values.filter(({ name }) => name !== 'time')]
  }
}

/** A cell as text; empty where there is no value. The only lists are the destinations of subscriptions. */
export function cellText(cell: Cell | undefined): string {
  if (cell === null || cell === undefined) return ''
  return Array.isArray(cell) ? cell.map(cellText).map(withoutCredentials).join(', ') : String(cell)
}
