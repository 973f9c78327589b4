/**
 * The state of the query page: the draft in the editor, and the latest execution with its results.
 *
 * It lives outside the page's components, so it survives a visit to another page. Running a query also makes it the
 * page's address, and following a link does the reverse. Nothing that is not confirmed can change data, because the
 * node rejects it; only Run and Explain ask for that confirmation.
 */
import { type Range, rangeOf, usesRange, withRange } from '../influxql/range'
import { hasPassword } from '../influxql/statements'
import { languageOf } from '../language'
import { askToRun } from '../parts/change'
import { withResultDays } from '../result/days'
import { Run } from '../result/run'
import type { Table } from '../result/table'
import { link, setRoute } from '../route'
import { needsConfirmation } from '../server/query'
import { credentials } from '../server/session'
import { Shared } from '../shared'
import { setZone, type Zone, zoneName } from '../time/zone'
import { allTimeRange } from './all-time'
import { addToHistory } from './library'
import { firstQuery, type Source, withAllPoints } from './lookup'
import { DEFAULT_RANGE, linkParameters, type QuerySpec, timeRange, toQuerySpec } from './query-spec'
import { activeSelection, readSelection, type Selection, withSelection } from './selection'

export interface Execution {
  spec: QuerySpec
  /** What the editor held. It differs from the query's text for Explain. */
  editorText: string
  run: Run
  /** What the variables stand for. The run replaces it when it has found the points of all time in Flux, or the result's days. */
  range: Range
  /** When it started, in milliseconds since 1970. */
  startedAt: number
}

export interface QueryState {
  draft: QuerySpec
  execution?: Execution
  /** Confirmed changes that were still running when other results replaced theirs. */
  earlierChanges: Run[]
  /** The measurement that was clicked, until its first statement is known. */
  opening?: Source
  /** Something that the page has done differently than asked. */
  notice?: string
  error?: Error
  /** How many confirmed statements have run. Each may have changed the schema. */
  changeCount: number
}

/** Marks the entries of the browser's history that this page has loaded, to tell the Back button from a link. */
const VISITED = 'query visited'

export class QuerySession {
  readonly state = new Shared<QueryState>({ draft: toQuerySpec({}), earlierChanges: [], changeCount: 0 })
  /** The address that the draft was last loaded from or written to. */
  private address = ''
  /** The user's own range, while one that fits a measurement's points replaces it. */
  private replacedRange?: string
  /** The range before the first zoom, and the one after the latest. */
  private zoom?: { from?: string; to: string }
  private isLookingUp = false
  private pending = new AbortController()

  private get draft(): QuerySpec {
    return this.state.value.draft
  }

  private update(change: Partial<QueryState>): void {
    this.state.value = { ...this.state.value, ...change }
  }

  /** Abandons a click on a measurement or a refresh that is in progress, so that it cannot overwrite newer input. */
  private supersede(): AbortSignal {
    this.pending.abort()
    this.pending = new AbortController()
    this.isLookingUp = false
    this.update({ opening: undefined })
    return this.pending.signal
  }

  private show(execution: Execution | undefined): void {
    const previous = this.state.value.execution?.run
    if (!previous?.isConfirmed) previous?.stop()
    // An aborted change may be half applied, so it goes on, and its outcome stays on the page.
    const isUnfinished = previous?.isConfirmed && previous.progress.value.state === 'running'
    const { earlierChanges } = this.state.value
    this.update({ execution, earlierChanges: isUnfinished ? [...earlierChanges, previous] : earlierChanges })
  }

  /** Replaces the editor's contents. Typed text goes to the history first, so that it is not lost. */
  private replaceDraft(draft: QuerySpec): void {
    if (this.draft.q !== draft.q && !activeSelection(this.draft)) addToHistory(this.draft)
    this.update({ draft, notice: undefined, error: undefined })
  }

  private async execute(spec: QuerySpec, mayConfirm: boolean, editorText: string = this.draft.q ?? ''): Promise<void> {
    this.supersede()
    const attempt = prepare(spec, editorText)
    this.show(attempt)
    await attempt.run.go()
    if (this.state.value.execution !== attempt || !needsConfirmation(attempt.run.progress.value.error)) return
    this.show(undefined)
    if (!mayConfirm) return this.update({ notice: 'This statement makes changes. Click Run to review and confirm it.' })
    const { text, target } = attempt.run
    if (!(await askToRun(text, target))) return
    const confirmed = { ...attempt, run: new Run(text, target, true) }
    this.show(confirmed)
    await confirmed.run.go()
    this.update({ changeCount: this.state.value.changeCount + 1 })
  }

  /** Makes a query the draft and the address, and runs it. */
  private async submit(spec: QuerySpec, { mayConfirm = false, replacesAddress = false } = {}): Promise<void> {
    const previous = activeSelection(this.draft) && activeSelection(spec) ? this.draft : undefined
    this.replaceDraft(spec)
    if (!spec.q?.trim()) return this.clearResults()
    const shared = activeSelection(spec) ? spec : { ...spec, selection: undefined }
    this.navigate(linkParameters(hasPassword(spec.q) ? { db: spec.db } : shared), replacesAddress)
    const user = credentials.value?.user
    await this.execute(spec, mayConfirm)
    if (user !== credentials.value?.user) return
    addToHistory(shared, previous && isSameMeasurement(previous, spec) ? previous : undefined)
  }

  private navigate(parameters: Record<string, string>, replaces: boolean): void {
    this.address = link('query', parameters)
    const method = replaces || this.address === location.hash ? 'replaceState' : 'pushState'
    setRoute({ page: 'query', parameters }, method, VISITED)
  }

  private clearResults(): void {
    this.supersede()
    this.show(undefined)
  }

  /** Loads the page's address. One without a statement or a measurement keeps what is in the editor. */
  async load(parameters: Record<string, string>, defaultDatabase: string): Promise<void> {
    const address = link('query', parameters)
    if (address === this.address && history.state === VISITED) return
    const spec = toQuerySpec({ ...parameters, db: parameters.db || defaultDatabase })
    const { db, rp = '', measurement, field } = parameters
    if (db && measurement) {
      this.address = ''
      await this.explore({ database: db, policy: rp, measurement, field }, spec)
    } else if (spec.q) {
      this.replacedRange = undefined
      const isValid = !spec.range || rangeOf(spec.range)
      const submitted = this.submit(isValid ? spec : { ...spec, range: undefined }, { replacesAddress: true })
      if (!isValid) this.update({ notice: `“${spec.range}” is not a time range, so the last hour is shown.` })
      await submitted
    } else if (db && (db !== this.draft.db || rp !== (this.draft.rp ?? ''))) {
      this.address = ''
      this.clearResults()
      this.update({ draft: { ...withoutSelection(this.draft), db, rp } })
    }
  }

  /** Ends all requests but confirmed changes when the user leaves the page. */
  leave(): void {
    this.supersede()
    const run = this.state.value.execution?.run
    if (!run?.isConfirmed) run?.stop()
  }

  dismiss(change: Run): void {
    this.update({ earlierChanges: this.state.value.earlierChanges.filter((other) => other !== change) })
  }

  /** `database` is the one that the page shows. Typing pins it, so that another page cannot change it. */
  type(text: string, database: string): void {
    if (this.isLookingUp) this.supersede()
    this.update({ draft: { ...this.draft, q: text, db: database || undefined } })
  }

  run(database: string): Promise<void> {
    return this.submit({ ...this.draft, db: database || undefined }, { mayConfirm: true })
  }

  explain(text: string, database: string): Promise<void> {
    return this.execute({ ...this.draft, db: database || undefined, q: text }, true)
  }

  /** Loads an entry of the history or a saved query, and runs it if it only reads. */
  recall(spec: QuerySpec): Promise<void> {
    this.replacedRange = undefined
    return this.submit(spec)
  }

  /** Changes a setting. Results that are shown are computed again, so that they always match the settings. */
  async choose(change: QuerySpec): Promise<void> {
    if ('range' in change) this.replacedRange = undefined
    const { execution } = this.state.value
    const selection = activeSelection(this.draft)
    const next = withChange(this.draft, change)
    if (selection && change.range === 'all') {
      return this.submitFitted(change.range, (signal) => withAllPoints(next, selection, signal))
    }
    const isRepeatable = execution && !execution.run.isConfirmed
    if (selection || (isRepeatable && execution.spec.q === this.draft.q)) return this.submit(next)
    this.update({ draft: next, notice: undefined })
    if (isRepeatable) await this.execute(withChange(execution.spec, change), false, execution.editorText)
    else this.supersede()
  }

  zoomIn(range: string): Promise<void> {
    this.zoom = { from: this.zoom && this.zoom.to === this.draft.range ? this.zoom.from : this.draft.range, to: range }
    return this.choose({ range })
  }

  /** Returns to the range before the first zoom, unless the user has chosen another range since. */
  async zoomOut(): Promise<void> {
    if (this.zoom && this.zoom.to === this.draft.range) await this.choose({ range: this.zoom.from })
  }

  async chooseDatabase(db: string): Promise<void> {
    if (activeSelection(this.draft)) this.clearResults()
    this.update({ draft: withoutSelection(this.draft), notice: undefined, error: undefined })
    await this.choose({ db, rp: undefined })
  }

  /** The chosen zone replaces that of a link. */
  async chooseZone(zone: Zone): Promise<void> {
    setZone(zone)
    this.update({ draft: { ...this.draft, zone: undefined } })

    const selection = activeSelection(this.draft)
    if (selection?.interval === '1d') await this.select({ ...selection, timeZone: zoneName(zone) })
    else if ('period' in timeRange(this.draft)) await this.choose({ zone: undefined })
  }

  /** Translates the tree's statement. A typed one stays as it is, but its results go. */
  async chooseLanguage(lang: string): Promise<void> {
    const selection = activeSelection(this.draft)
    if (!selection) this.clearResults()

    const chosen = this.choose({ lang })
    if (lang !== 'influxql' && (selection?.function === 'increase' || selection?.hold)) {
      this.update({ notice: 'Only InfluxQL has “increase” and “Hold values”, so the chart no longer uses them.' })
    }
    await chosen
  }

  select(selection: Selection): Promise<void> {
    return this.submit(withSelection(this.draft, selection))
  }

  /** Charts a measurement. `fromLink` has the settings of the link that names it. */
  explore(source: Source & { field?: string }, fromLink?: QuerySpec): Promise<void> {
    const range = fromLink?.range ?? this.replacedRange ?? this.draft.range ?? DEFAULT_RANGE
    const base = { ...(fromLink ?? this.draft), range }
    const submitted = this.submitFitted(range, (signal) => firstQuery(source, base, signal), fromLink !== undefined)
    this.update({ opening: source })
    return submitted
  }

  /** Submits a query whose time range has to be looked up first, and may then differ from the wanted one. */
  private async submitFitted(
    wantedRange: string,
    lookUp: (signal: AbortSignal) => Promise<QuerySpec>,
    replacesAddress = false,
  ): Promise<void> {
    const signal = this.supersede()
    this.isLookingUp = true
    try {
      const spec = await lookUp(signal)
      if (signal.aborted) return
      const isReplaced = spec.range !== wantedRange
      this.replacedRange = isReplaced ? wantedRange : undefined
      const submitted = this.submit(spec, { replacesAddress })
      if (isReplaced) this.update({ notice: 'The time range was changed to show all points of this measurement.' })
      await submitted
    } catch (error) {
      if (signal.aborted) return
      this.clearResults()
      this.update({ error: error as Error })
    }
  }

  /** Runs the shown statement again unless it is a change, and keeps its results until the new ones are complete. */
  async refresh(): Promise<void> {
    const { execution } = this.state.value
    if (!execution || execution.run.isConfirmed || this.isLookingUp) return
    const signal = this.supersede()
    const next = prepare(execution.spec, execution.editorText)
    signal.addEventListener('abort', () => next.run.stop())
    await next.run.go()
    if (!signal.aborted) this.show(next)
  }
}

function prepare(spec: QuerySpec, editorText: string): Execution {
  const language = languageOf(spec)
  const text = spec.q ?? ''
  const range = timeRange(spec)
  const fitToPoints = async (signal: AbortSignal): Promise<string> => {
    execution.range = await allTimeRange(text, signal)
    return withRange(text, execution.range, language)
  }
  const needsFitting = language === 'flux' && spec.range === 'all' && usesRange(text, language)
  const reviseText = (tables: Table[]): string | undefined => {
    const judged = withResultDays(text, language, execution.range, tables, Date.now())
    execution.range = judged.range
    return judged.isPartial ? withRange(text, judged.range, language) : undefined
  }

  const target = { database: spec.db, policy: spec.rp, language }
  const run = new Run(withRange(text, range, language), target, false, {
    lookUpText: needsFitting ? fitToPoints : undefined,
    reviseText,
  })
  const execution: Execution = { spec, editorText, run, range, startedAt: Date.now() }
  return execution
}

/** Applies a change of settings, also to the statement if the tree has built it. */
export function withChange(spec: QuerySpec, change: QuerySpec): QuerySpec {
  const selection = activeSelection(spec)
  return selection ? withSelection({ ...spec, ...change }, selection) : { ...spec, ...change }
}

/** Drops the selection together with the statement that it built. */
export const withoutSelection = (spec: QuerySpec): QuerySpec => ({
  ...spec,
  q: activeSelection(spec) ? undefined : spec.q,
  selection: undefined,
})

const isSameMeasurement = (a: QuerySpec, b: QuerySpec): boolean =>
  a.db === b.db && readSelection(a)?.measurement === readSelection(b)?.measurement
