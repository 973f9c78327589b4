import { containing, identifier } from '../influxql/quote'
import { type Cell, query, rows } from './query'

/** More names than anybody reads; a filter finds the others. */
export const NAMES_MAX = 200

const first = (rows: Cell[][]) => rows.map((row) => String(row[0]))

export const databases = async (signal?: AbortSignal) => first(await rows('SHOW DATABASES', {}, signal))

/** Measurements that have this text in their name. */
export async function measurements(database: string, part: string, signal?: AbortSignal): Promise<string[]> {
  const filter = part && ` WITH MEASUREMENT =~ ${containing(part)}`
  return first(await rows(`SHOW MEASUREMENTS ON ${identifier(database)}${filter} LIMIT ${NAMES_MAX}`, {}, signal))
}

const from = (place: string) => place && ` FROM ${place}`

/** The tags of a source, which is text of a statement: `"policy"."measurement"`. */
export async function tags(database: string, place: string, signal?: AbortSignal): Promise<string[]> {
  const [series = []] = await query(`SHOW TAG KEYS ON ${identifier(database)}${from(place)}`, {}, signal)
  return [...new Set(series.flatMap(({ values = [] }) => first(values)))]
}

export interface Field {
  name: string
  type: string
}

export async function fields(database: string, place: string, signal?: AbortSignal): Promise<Field[]> {
  const [series = []] = await query(`SHOW FIELD KEYS ON ${identifier(database)}${from(place)}`, {}, signal)
  return series.flatMap(({ values = [] }) => values.map(([name, type]) => ({ name: String(name), type: String(type) })))
}

/** Values of a tag that match a regular expression between slashes, or all if that is empty. */
export async function tagValues(database: string, place: string, tag: string, pattern: string, signal?: AbortSignal) {
  const filter = pattern && ` WHERE ${identifier(tag)} =~ ${pattern}`
  const text = `SHOW TAG VALUES ON ${identifier(database)}${from(place)} WITH KEY = ${identifier(tag)}${filter} LIMIT ${NAMES_MAX}`
  return (await rows(text, {}, signal)).map((row) => String(row[1]))
}
