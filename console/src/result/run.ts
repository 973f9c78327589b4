import { streamFlux } from '../server/flux'
import type { Cell, Target } from '../server/query'
import { streamSql } from '../server/sql'
import { stream } from '../server/stream'
import { Shared } from '../shared'
import { Table } from './table'

/** More rows than anybody reads. Downloads have all. */
export const ROWS_MAX = 100_000
/** How many rows arrive between two reductions. */
const BATCH_ROWS = 50_000
/** How often the page shows what has arrived, in milliseconds. */
const SHOW_MS = 150

export interface Result {
  name?: string
  table: Table
  messages: string[]
  error?: string
}

/** Chooses at most `rowsMax` rows that must stay when there are too many. It returns `undefined` if none can be spared. */
export type Reducer = (tables: Table[], rowsMax: number) => Set<Cell[]> | undefined

export interface Progress {
  state: 'running' | 'done' | 'stopped' | 'failed'
  results: Result[]
  rows: number
  /** Whether there are more rows than shown. */
  isCut: boolean
  /** Whether a reducer has left out rows. */
  isReduced: boolean
  tookMs: number
  error?: Error
}

/** How the text that a run sends depends on the node's data. */
export interface Adjustments {
  /** Gives the text to send. */
  lookUpText?(signal: AbortSignal): Promise<string>
  /** Gives the text to run instead, if the first results show a need for that. */
  reviseText?(tables: Table[]): string | undefined
}

/** One run of a text, which shows what it has while it goes on. */
export class Run {
  readonly progress: Shared<Progress>
  private readonly leaving = new AbortController()
  private readonly results: Result[] = []
  private readonly began = performance.now()
  private rows = 0
  private rowsMax = ROWS_MAX
  private isCut = false
  private isReduced = false

  constructor(
    public text: string,
    readonly target: Target,
    readonly isConfirmed: boolean,
    private readonly adjustments: Adjustments = {},
  ) {
    this.progress = new Shared(this.now('running'))
  }

  stop() {
    this.leaving.abort()
  }

  /** Without a reducer, the run ends at the limit on rows. */
  async go(reducer?: Reducer) {
    const { lookUpText, reviseText } = this.adjustments
    try {
      if (lookUpText) this.text = await lookUpText(this.leaving.signal)
      await this.read(reducer)

      const revised = reviseText?.(this.results.map(({ table }) => table))
      if (revised !== undefined) {
        this.restart(revised)
        await this.read(reducer)
      }
      if (reducer && this.isReduced && !this.isCut) this.reduce(reducer, 0)
      this.progress.value = this.now('done')
    } catch (error) {
      const isStopped = this.leaving.signal.aborted
      this.progress.value = {
        ...this.now(isStopped ? 'stopped' : 'failed'),
        error: isStopped ? undefined : (error as Error),
      }
    }
  }

  private restart(text: string): void {
    this.text = text
    this.results.length = 0
    this.rows = 0
    this.rowsMax = ROWS_MAX
    this.isCut = false
    this.isReduced = false
  }

  private async read(reducer?: Reducer) {
    let shown = this.began
    const { language } = this.target
    const parts = { influxql: stream, sql: streamSql, flux: streamFlux }[language ?? 'influxql']
    for await (const part of parts(this, this.leaving.signal)) {
      const result = (this.results[part.statement_id] ??= { name: part.name, table: new Table(language), messages: [] })
      result.error = part.error
      result.messages.push(...(part.messages ?? []).map((message) => message.text))
      for (const series of part.series ?? []) {
        const values = series.values ?? []
        const isFull = this.rows + values.length > this.rowsMax
        if (reducer && isFull) this.reduce(reducer, values.length)

        const room = this.rowsMax - this.rows
        this.isCut ||= values.length > room
        result.table.add({ ...series, values: values.slice(0, room) })
        this.rows += Math.min(values.length, room)
      }
      if (this.isCut) return
      if (performance.now() - shown < SHOW_MS) continue
      this.progress.value = this.now('running')
      shown = performance.now()
    }
  }

  /** Makes room for at least `arrivingRows`, unless the reducer can spare too few rows. */
  private reduce(reducer: Reducer, arrivingRows: number): void {
    const results = this.results.filter(Boolean)
    const kept = reducer(
      results.map(({ table }) => table),
      ROWS_MAX,
    )
    if (!kept || kept.size > ROWS_MAX) return

    for (const result of results) result.table = result.table.withOnly(kept)
    this.rows = kept.size
    this.rowsMax = kept.size + Math.max(BATCH_ROWS, arrivingRows)
    this.isReduced = true
  }

  private now(state: Progress['state']): Progress {
    const { rows, isCut, isReduced } = this
    const tookMs = performance.now() - this.began
    return { state, results: this.results.filter(Boolean), rows, isCut, isReduced, tookMs }
  }
}
