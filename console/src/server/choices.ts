import { rank } from '../completion'
import { type Completion, completionAt, type Names } from '../influxql/completion'
import { identifier, literal, regex, regexLiteral } from '../influxql/quote'
import { tokens } from '../influxql/tokens'
import { cachedNames } from './name-cache'
import { databases, fields, measurements, tags, tagValues } from './schema'

const SHOWN_MAX = 50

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
      return tagValues(database, source, tag, typed && regexLiteral(`^${regex(typed)}`))
  }
}

function namesOf(names: Names, database: string, completion: Completion): Promise<string[]> {
  if (!database && names !== 'databases') return Promise.resolve([])
  const { source, tag, typed } = completion
  return cachedNames([names, database, source, tag, typed], () => lookUp(names, database, completion))
}

/** What may be written at a place of a text: names first, then words. */
export async function choicesAt(text: string, at: number, database: string, policy?: string) {
  const completion = completionAt(text, at)
  if (!completion) return undefined
  if (policy && tokens(completion.source).length === 1) completion.source = `${identifier(policy)}.${completion.source}`
  const quote = completion.names.includes('values') ? literal : identifier
  const names = (await Promise.all(completion.names.map((names) => namesOf(names, database, completion)))).flat()
  const isQuoted = /["']/.test(text[completion.from] ?? '')
  const words = isQuoted ? [] : completion.words
  const candidates = [
    ...names.map((name) => ({ name, choice: quote(name) })),
    ...words.map((choice) => ({ name: choice, choice })),
  ]
  const choices = rank(candidates, completion.typed).slice(0, SHOWN_MAX)
  // What is typed in full needs no choice.
  const isWhole =
    choices.length === 1 && choices[0]!.toLowerCase() === text.slice(completion.from, completion.to).toLowerCase()
  return { from: completion.from, to: completion.to, choices: isWhole ? [] : choices }
}
