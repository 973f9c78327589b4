import { type Candidate, rank } from '../completion'
import { loadColumns, searchSources } from '../explorer/lookup'
import { tagColumns } from '../explorer/selection'
import { identifier, source } from '../influxql/quote'
import type { Choices } from '../parts/editor'
import { type SqlTable, sqlCompletionAt } from '../sql/completion'
import { cachedNames } from './name-cache'

/** Lookups are shared through the cache, so no single editor may abort them. */
const NEVER = new AbortController().signal

function splitQualifier(qualifier: string): { database: string; policy: string } {
  const [database = '', policy = ''] = qualifier.split(/\/(.*)/s)
  return { database, policy }
}

/** Without a qualifier, the tables of other retention policies than the default one bring their own. */
async function loadTables(database: string, qualifier: string | undefined, typed: string): Promise<Candidate[]> {
  const wanted = qualifier === undefined ? { database, policy: '' } : splitQualifier(qualifier)
  const { sources, defaultPolicy } = await searchSources(wanted.database, typed, NEVER)
  if (qualifier === undefined)
    return sources.map(({ measurement: name, policy }) => ({
      name,
      choice: source(name, policy && `${database}/${policy}`),
    }))

  return sources
    .filter(({ policy }) => (policy || defaultPolicy) === (wanted.policy || defaultPolicy))
    .map(({ measurement: name }) => ({ name, choice: identifier(name) }))
}

async function loadColumnNames(database: string, { qualifier, name }: SqlTable): Promise<Candidate[]> {
  const policy = qualifier === undefined ? { database, policy: '' } : splitQualifier(qualifier)
  const { fields, tags } = await loadColumns({ ...policy, measurement: name }, NEVER)
  const fieldNames = fields.map((field) => field.name)
  if (!fieldNames.length) return []

  const names = [...fieldNames, ...tagColumns(fieldNames, tags).map(([, column]) => column), 'time']
  return names.map((column) => ({ name: column, choice: identifier(column) }))
}

/** The tables or columns that may be written at the cursor. InfluxQL finds them, so that typing starts no SQL engine. */
export async function sqlChoicesAt(text: string, at: number, database: string): Promise<Choices | undefined> {
  const completion = sqlCompletionAt(text, at)
  if (!completion) return undefined

  const { from, to, typed } = completion
  if (completion.kind === 'tables') {
    const { qualifier } = completion
    const key = ['SQL tables', database, qualifier, typed]
    return { from, to, choices: rank(await cachedNames(key, () => loadTables(database, qualifier, typed)), typed) }
  }

  const lookups = completion.tables.map((table) =>
    cachedNames(['SQL columns', database, table.qualifier, table.name], () => loadColumnNames(database, table)),
  )
  return { from, to, choices: rank((await Promise.all(lookups)).flat(), typed) }
}
