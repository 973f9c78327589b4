/** Works out the choices and the values of a dashboard's variables, each after those that it uses. */
import type { Range } from '../../influxql/range'
import { cellText } from '../../result/table'
import { asList, asRecord, asText, isFlux, type Variable } from '../document'
import { keysQuery, numericKeysIn, withNumbers } from './number-parameters'
import { namesInPatterns, parameterNames, quotedNames } from './parameters'
import type { AnswerOf } from './queue'
import { hasParameterV, referencesIn } from './references'
import { type Answer, type QueryRequest, type ReducedQuery, requestFor } from './request'

export interface Choice {
  /** What the list shows, and the address keeps. */
  label: string
  value: string
}

/** What something needs before it can go on: it is there, it is being loaded, or it has failed. */
export type Outcome<T> = { ready: T } | { isLoading: true } | Failure

export interface Failure {
  failure: string
  /** The variable that has no value, unless the dashboard does not define it. */
  variable?: string
}

export interface Choices {
  all: Choice[]
  chosen: Choice
  /** The label that the viewer or the template has asked for, if no choice has it. */
  missingLabel?: string
}

/** Each bucket that is tried costs a query for each variable that uses it. */
const TRIED_BUCKETS_MAX = 100

const asChoice = (value: string): Choice => ({ label: value, value })

/** A template may have a number where it means its text. */
const scalarText = (value: unknown): string => (typeof value === 'object' ? '' : String(value))

const foundChoices = new WeakMap<Answer, Choice[]>()

/** The distinct values of the column `_value`, sorted as InfluxDB sorts them. */
function choicesIn(answer: Answer): Choice[] {
  const known = foundChoices.get(answer)
  if (known) return known

  const values = answer.results
    .flatMap(({ table }) => [...table.series()])
    .flatMap(({ places, rows }) => rows.map((row) => cellText(row[places.get('_value') ?? -1])))
    .filter((value) => value !== '')
  const choices = [...new Set(values)].sort().map(asChoice)

  foundChoices.set(answer, choices)
  return choices
}

const listsBuckets = ({ query }: Variable): boolean => /\bbuckets\s*\(/.test(asText(query))

/** The name of a database of 1.x stands for one of its buckets, which are named `database/policy`. */
function labelled(all: Choice[], label: string | undefined, definition: Variable): Choice | undefined {
  const exact = all.find((choice) => choice.label === label)
  if (exact || label === undefined || !listsBuckets(definition)) return exact

  const ofDatabase = all.filter((choice) => choice.label.startsWith(`${label}/`))
  return ofDatabase.find((choice) => choice.label === `${label}/autogen`) ?? ofDatabase[0]
}

/** The variables as they are at one moment. Only those that somebody asks for are loaded. */
export class Variables {
  /** The variables that have been asked for. */
  readonly resolved = new Map<string, Outcome<Choices>>()
  /** The buckets that nobody has asked for, but with which all the variables that use them have values. */
  readonly guesses: [name: string, label: string][] = []
  private readonly resolving: string[] = []

  constructor(
    private readonly definitions: Variable[],
    /** The labels that the user has chosen, by the variables' names. */
    private readonly chosenLabels: Map<string, string>,
    private readonly range: Range,
    private readonly answerOf: AnswerOf,
  ) {}

  private definitionOf(name: string): Variable | undefined {
    return this.definitions.find((definition) => definition.name === name)
  }

  private namesIn(query: ReducedQuery): string[] {
    if (!isFlux(query)) return parameterNames(query.query, query.language)

    return referencesIn(query.query)
      .map(({ name }) => name)
      .filter((name) => this.definitionOf(name) || !hasParameterV(query.query))
  }

  /** The request for a query, once all the variables that it uses have values. */
  request(query: ReducedQuery): Outcome<QueryRequest> {
    const inPatterns = isFlux(query) ? [] : namesInPatterns(query.query, query.language)
    const misplaced = inPatterns.find((name) => this.definitionOf(name))
    if (misplaced) {
      return {
        failure: `A regular expression cannot contain a variable. Write = $${misplaced} instead of =~ /^$${misplaced}$/.`,
      }
    }

    const inQuotes = isFlux(query) ? [] : quotedNames(query.query, query.language)
    const quoted = inQuotes.find((name) => this.definitionOf(name))
    if (quoted) return { failure: `A string cannot contain a variable. Write $${quoted} without quotes.` }

    const names = [...new Set(this.namesIn(query))]
    const outcomes = names.map((name) => ({ name, outcome: this.choices(name) }))

    const values: [string, string][] = []
    for (const { name, outcome } of outcomes) {
      if ('failure' in outcome) return outcome
      if ('ready' in outcome) values.push([name, outcome.ready.chosen.value])
    }

    if (values.length < names.length) return { isLoading: true }

    const text = query.language === 'influxql' ? this.textWithNumbers(query, new Map(values)) : query.query
    return text === undefined
      ? { isLoading: true }
      : { ready: requestFor({ ...query, query: text }, this.range, values) }
  }

  /** `undefined` while the types of its keys are being loaded. If the node refuses those, the statement runs without them. */
  private textWithNumbers(query: ReducedQuery, values: Map<string, string>): string | undefined {
    const { language, database, retentionPolicy } = query
    const lookup = keysQuery(query.query, values)
    if (!lookup) return withNumbers(query.query, values, new Map())

    const answer = this.answerOf({ query: lookup, language, database, retentionPolicy, values: [] })
    return answer && withNumbers(query.query, values, numericKeysIn(answer))
  }

  private choices(name: string): Outcome<Choices> {
    const definition = this.definitionOf(name)
    if (!definition) return { failure: `The variable “${name}” is not defined in this dashboard.` }
    if (this.resolving.includes(name)) {
      const circle = [...this.resolving.slice(this.resolving.indexOf(name)), name]
      return { failure: `The variable “${name}” depends on itself: ${circle.join(' → ')}.` }
    }

    this.resolving.push(name)
    const found = this.resolved.get(name) ?? this.withChosen(definition, this.allChoices(definition))
    this.resolving.pop()

    const outcome = 'failure' in found ? { variable: name, ...found } : found
    this.resolved.set(name, outcome)
    return outcome
  }

  private withChosen(definition: Variable, outcome: Outcome<Choice[]>): Outcome<Choices> {
    if (!('ready' in outcome)) return outcome

    const all = outcome.ready
    const { name, selected } = definition
    const wanted = [this.chosenLabels.get(name), asList(selected).map(scalarText)[0]].filter(
      (label) => label !== undefined,
    )
    const matches = wanted.map((label) => labelled(all, label, definition))
    const match = matches.find((choice) => choice)

    const chosen = match ? { ready: match } : this.defaultChoice(definition, all, wanted.length > 0)
    if (!('ready' in chosen)) return chosen
    return { ready: { all, chosen: chosen.ready, missingLabel: matches[0] ? undefined : wanted[0] } }
  }

  /** The first choice. Of buckets, it is the first one with which the most other variables have values. */
  private defaultChoice(definition: Variable, all: Choice[], isReplacement: boolean): Outcome<Choice> {
    const { name } = definition
    const [first] = all
    if (!first) return { failure: `The variable “${name}” has no values.` }
    if (!listsBuckets(definition) || all.length === 1) return { ready: first }

    const users = this.definitions.filter(({ query }) => referencesIn(asText(query)).some((used) => used.name === name))
    // The server's own buckets are sorted before most others, but are rarely what a dashboard is about.
    const isOfServer = ({ label }: Choice): number => Number(label.startsWith('_'))
    const candidates = [...all].sort((a, b) => isOfServer(a) - isOfServer(b)).slice(0, TRIED_BUCKETS_MAX)

    let best = { choice: first, readyCount: -1 }
    for (const choice of candidates) {
      const labels = new Map(this.chosenLabels).set(name, choice.label)
      const trial = new Variables(this.definitions, labels, this.range, this.answerOf)
      const outcomes = users.map((user) => trial.choices(user.name))
      if (outcomes.some((outcome) => 'isLoading' in outcome)) return { isLoading: true }

      const readyCount = outcomes.filter((outcome) => 'ready' in outcome).length
      if (readyCount > best.readyCount) best = { choice, readyCount }
      if (readyCount === users.length) break
    }

    if (!isReplacement && users.length > 0 && best.readyCount === users.length) {
      this.guesses.push([name, best.choice.label])
    }
    return { ready: best.choice }
  }

  private allChoices(definition: Variable): Outcome<Choice[]> {
    const { name, values } = definition
    const type = asText(definition.type).toLowerCase()
    if (type === 'constant') return { ready: asList(values).map(scalarText).map(asChoice) }
    if (type === 'map') {
      return { ready: Object.entries(asRecord(values)).map(([label, value]) => ({ label, value: scalarText(value) })) }
    }

    const isFluxQuery = type === 'query' && ['', 'flux'].includes(asText(definition.language).toLowerCase())
    if (!isFluxQuery) return { failure: `The variable “${name}” is neither a list, a map nor a Flux query.` }
    return this.queriedChoices(definition)
  }

  private queriedChoices({ name, query }: Variable): Outcome<Choice[]> {
    const request = this.request({ query: asText(query) })
    if (!('ready' in request)) return request

    const answer = this.answerOf(request.ready)
    if (!answer) return { isLoading: true }
    if (answer.error) return { failure: `The variable “${name}” cannot be loaded: ${answer.error.message}` }
    if (answer.isCut) return { failure: `The query of the variable “${name}” has too many rows. Add distinct() to it.` }
    return { ready: choicesIn(answer) }
  }
}
