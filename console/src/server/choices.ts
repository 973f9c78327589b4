import { type Completion, completionAt, type Names } from '../influxql/completion'
import { identifier, literal } from '../influxql/quote'
import { tokens } from '../influxql/tokens'
import { databases, fields, measurements, tags, tagValues } from './schema'

const KEPT_MS = 60_000
const KEPT_MAX = 500
const SHOWN_MAX = 50

const kept = new Map<string, { at: number; names: Promise<string[]> }>()

function lookUp(names: Names, database: string, { source, tag, typed }: Completion): Promise<string[]> {
  switch (names) {
    case 'databases':
      return databases()
    case 'measurements':
      return measurements(database, typed)
    case 'tags':
      return tags(database, source)
    case 'fields':
      return fields(database, source).then((found) => found.map((field) => field.name))
    case 'values':
      return tagValues(database, source, tag, typed)
  }
}

/** Names as the server has them, for a while. Where it refuses them, there are none to choose. */
function namesOf(names: Names, database: string, completion: Completion): Promise<string[]> {
  if (!database && names !== 'databases') return Promise.resolve([])
  const { source, tag, typed } = completion
  const key = JSON.stringify([names, database, source, tag, typed])
  const known = kept.get(key)
  if (known && Date.now() - known.at < KEPT_MS) return known.names
  const found = lookUp(names, database, completion).catch(() => [])
  if (kept.size >= KEPT_MAX) kept.clear()
  kept.set(key, { at: Date.now(), names: found })
  return found
}

/** What may be written at a place of a text: names first, then words. */
export async function choicesAt(text: string, at: number, database: string, policy?: string) {
  const completion = completionAt(text, at)
  if (!completion) return undefined
  if (policy && tokens(completion.source).length === 1) completion.source = `${identifier(policy)}.${completion.source}`
  const quote = completion.names.includes('values') ? literal : identifier
  const typed = completion.typed.toLowerCase()
  const fits = (choice: string) => choice.toLowerCase().includes(typed)
  const begins = (choice: string) => choice.toLowerCase().startsWith(typed)
  const names = (await Promise.all(completion.names.map((names) => namesOf(names, database, completion)))).flat()
  const isQuoted = /["']/.test(text[completion.from] ?? '')
  const words = isQuoted ? [] : completion.words.filter(fits)
  const fitting = [
    ...names.filter(fits).map((name) => ({ name, choice: quote(name) })),
    ...words.map((choice) => ({ name: choice, choice })),
  ]
  fitting.sort((a, b) => Number(begins(b.name)) - Number(begins(a.name)))
  const choices = [...new Set(fitting.map(({ choice }) => choice))].slice(0, SHOWN_MAX)
  // What is typed in full needs no choice.
  const isWhole =
    choices.length === 1 && choices[0]!.toLowerCase() === text.slice(completion.from, completion.to).toLowerCase()
  return { from: completion.from, to: completion.to, choices: isWhole ? [] : choices }
}
