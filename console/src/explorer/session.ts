/**
 * The state of the query page: the draft in the editor, and the latest execution with its results.
 *
 * It lives outside the page's components, so it survives a visit to another page. Running a question also makes it the
 * page's address, and following a link does the reverse. Nothing that is not confirmed can change data, because the
 * node rejects it; only Run and Explain ask for that confirmation.
 */
import { rangeOf, withRange } from '../influxql/range'
import { hasPassword } from '../influxql/statements'
import { languageOf } from '../language'
import { askToRun } from '../parts/change'
import { Run } from '../result/run'
import { link, route } from '../route'
import { needsConfirmation } from '../server/query'
import { Shared } from '../shared'
import { addToHistory } from './library'
import { firstQuestion, type Source, withAllPoints } from './lookup'
import { DEFAULT_RANGE, linkParameters, type Question, timeRange, toQuestion } from './question'
import { activeSelection, readSelection, type Selection, withSelection } from './selection'

export interface Execution {
  question: Question
  /** What the editor held. It differs from the question's text for Explain. */
  editorText: string
  run: Run
  /** When it started, in milliseconds since 1970. */
  startedAt: number
}

export interface SessionState {
  draft: Question
  execution?: Execution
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
  readonly state = new Shared<SessionState>({ draft: toQuestion({}), changeCount: 0 })
  /** The address that the draft was last loaded from or written to. */
  private address = ''
  /** The user's own range, while one that fits a measurement's points replaces it. */
  private replacedRange?: string
  /** The range before the first zoom, and the one after the latest. */
  private zoom?: { from?: string; to: string }
  private isLookingUp = false
  private pending = new AbortController()

  private get draft(): Question {
    return this.state.value.draft
  }

  private update(change: Partial<SessionState>): void {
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
    this.state.value.execution?.run.stop()
    this.update({ execution })
  }

  /** Replaces the editor's contents. Typed text goes to the history first, so that it is not lost. */
  private replaceDraft(draft: Question): void {
    if (this.draft.q !== draft.q && !activeSelection(this.draft)) addToHistory(this.draft)
    this.update({ draft, notice: undefined, error: undefined })
  }

  private async execute(question: Question, mayAsk: boolean, editorText: string = this.draft.q ?? ''): Promise<void> {
    this.supersede()
    const attempt = prepare(question, editorText)
    this.show(attempt)
    await attempt.run.go()
    if (this.state.value.execution !== attempt || !needsConfirmation(attempt.run.progress.value.error)) return
    this.show(undefined)
    if (!mayAsk) return this.update({ notice: 'This statement makes changes. Click Run to review and confirm it.' })
    const { text, target } = attempt.run
    if (!(await askToRun(text, target))) return
    const confirmed = { ...attempt, run: new Run(text, target, true) }
    this.show(confirmed)
    await confirmed.run.go()
    this.update({ changeCount: this.state.value.changeCount + 1 })
  }

  /** Makes a question the draft and the address, and runs it. */
  private async submit(question: Question, { mayAsk = false, replacesAddress = false } = {}): Promise<void> {
    const previous = activeSelection(this.draft) && activeSelection(question) ? this.draft : undefined
    this.replaceDraft(question)
    if (!question.q?.trim()) return this.clearResults()
    const shared = activeSelection(question) ? question : { ...question, selection: undefined }
    this.navigate(linkParameters(hasPassword(question.q) ? { db: question.db } : shared), replacesAddress)
    await this.execute(question, mayAsk)
    // Only now is it known whose history this is: the run may have asked the user to sign in.
    addToHistory(shared, previous && isSameMeasurement(previous, question) ? previous : undefined)
  }

  private navigate(parameters: Record<string, string>, replaces: boolean): void {
    this.address = link('query', parameters)
    if (replaces || this.address === location.hash) history.replaceState(VISITED, '', this.address)
    else history.pushState(VISITED, '', this.address)
    route.value = { page: 'query', parameters }
  }

  private clearResults(): void {
    this.supersede()
    this.show(undefined)
  }

  /** Loads the page's address. One without a statement or a measurement keeps what is in the editor. */
  async load(parameters: Record<string, string>): Promise<void> {
    const address = link('query', parameters)
    if (address === this.address && history.state === VISITED) return
    const question = toQuestion(parameters)
    const { db, rp = '', measurement, field } = parameters
    if (db && measurement) {
      await this.explore({ database: db, policy: rp, measurement, field }, question)
    } else if (question.q) {
      this.replacedRange = undefined
      const isValid = !question.range || rangeOf(question.range)
      const submitted = this.submit(isValid ? question : { ...question, range: undefined }, { replacesAddress: true })
      if (!isValid) this.update({ notice: `“${question.range}” is not a time range, so the last hour is shown.` })
      await submitted
    } else if (db && (db !== this.draft.db || rp !== (this.draft.rp ?? ''))) {
      this.clearResults()
      this.update({ draft: { ...withoutSelection(this.draft), db, rp } })
    }
  }

  /** Ends all requests when the user leaves the page. */
  leave(): void {
    this.supersede()
    this.state.value.execution?.run.stop()
  }

  /** `database` is the one that the page shows. Typing pins it, so that another page cannot change it. */
  type(text: string, database: string): void {
    if (this.isLookingUp) this.supersede()
    this.update({ draft: { ...this.draft, q: text, db: database || undefined } })
  }

  run(database: string): Promise<void> {
    return this.submit({ ...this.draft, db: database || undefined }, { mayAsk: true })
  }

  explain(text: string, database: string): Promise<void> {
    return this.execute({ ...this.draft, db: database || undefined, q: text }, true)
  }

  /** Loads an entry of the history or a saved query, and runs it if it only reads. */
  recall(question: Question): Promise<void> {
    this.replacedRange = undefined
    return this.submit(question)
  }

  /** Changes a setting. Results that are shown are computed again, so that they always match the settings. */
  async choose(change: Question): Promise<void> {
    if ('range' in change) this.replacedRange = undefined
    const { execution } = this.state.value
    const selection = activeSelection(this.draft)
    const next = withChange(this.draft, change)
    if (selection && change.range === 'all') {
      return this.submitFitted(change.range, (signal) => withAllPoints(next, selection, signal))
    }
    const isRepeatable = execution && !execution.run.isConfirmed
    if (selection || (isRepeatable && execution.question.q === this.draft.q)) return this.submit(next)
    this.update({ draft: next, notice: undefined })
    if (isRepeatable) await this.execute(withChange(execution.question, change), false, execution.editorText)
    else this.clearResults()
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

  /** Translates the tree's statement. A typed one stays as it is, but its results go. */
  async chooseLanguage(lang: string): Promise<void> {
    if (!activeSelection(this.draft)) this.clearResults()
    await this.choose({ lang })
  }

  select(selection: Selection): Promise<void> {
    return this.submit(withSelection(this.draft, selection))
  }

  /** Charts a measurement. `fromLink` has the settings of the link that names it. */
  explore(source: Source & { field?: string }, fromLink?: Question): Promise<void> {
    const range = fromLink?.range ?? this.replacedRange ?? this.draft.range ?? DEFAULT_RANGE
    const base = { ...(fromLink ?? this.draft), range }
    const submitted = this.submitFitted(range, (signal) => firstQuestion(source, base, signal), fromLink !== undefined)
    this.update({ opening: source })
    return submitted
  }

  /** Submits a question whose time range has to be looked up first, and may then differ from the wanted one. */
  private async submitFitted(
    wantedRange: string,
    lookUp: (signal: AbortSignal) => Promise<Question>,
    replacesAddress = false,
  ): Promise<void> {
    const signal = this.supersede()
    this.isLookingUp = true
    try {
      const question = await lookUp(signal)
      if (signal.aborted) return
      const isReplaced = question.range !== wantedRange
      this.replacedRange = isReplaced ? wantedRange : undefined
      const submitted = this.submit(question, { replacesAddress })
      if (isReplaced) this.update({ notice: 'The time range was changed to show all points of this measurement.' })
      await submitted
    } catch (error) {
      if (signal.aborted) return
      this.clearResults()
      this.update({ error: error as Error })
    }
  }

  /** Runs the shown statement again, and keeps its results on the page until the new ones are complete. */
  async refresh(): Promise<void> {
    const { execution } = this.state.value
    if (!execution || this.isLookingUp) return
    const signal = this.supersede()
    const next = prepare(execution.question, execution.editorText)
    signal.addEventListener('abort', () => next.run.stop())
    await next.run.go()
    if (!signal.aborted) this.show(next)
  }
}

function prepare(question: Question, editorText: string): Execution {
  const language = languageOf(question)
  const text = withRange(question.q ?? '', timeRange(question), language)
  const run = new Run(text, { database: question.db, policy: question.rp, language }, false)
  return { question, editorText, run, startedAt: Date.now() }
}

/** Applies a change of settings, also to the statement if the tree has built it. */
function withChange(question: Question, change: Question): Question {
  const selection = activeSelection(question)
  return selection ? withSelection({ ...question, ...change }, selection) : { ...question, ...change }
}

/** Drops the selection together with the statement that it built. */
const withoutSelection = (question: Question): Question => ({
  ...question,
  q: activeSelection(question) ? undefined : question.q,
  selection: undefined,
})

const isSameMeasurement = (a: Question, b: Question): boolean =>
  a.db === b.db && readSelection(a)?.measurement === readSelection(b)?.measurement
