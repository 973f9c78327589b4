/** Finds the buckets that a dashboard's queries name. It is a suggestion, because a script can compute a name. */
import { isWord } from '../alerts/phrases'
import { splitBucket } from '../alerts/script'
import { withLiterals } from '../dashboards/queries/references'
import type { QueryRequest } from '../dashboards/queries/request'
import { isSignificant, type Token, tokens, unquote } from '../influxql/tokens'
import type { Bucket, Mapping } from '../server/buckets'

export interface BucketNames {
  buckets: Bucket[]
  mappings: Mapping[]
}

/** The names behind each `FROM` and `JOIN`, split at their dots. */
function sourcesIn(all: Token[]): string[][] {
  const sources: string[][] = []
  let parts: string[] | undefined

  for (const token of all) {
    if (isWord(token, 'from') || isWord(token, 'join') || (parts && token.text === ',')) {
      parts = ['']
      sources.push(parts)
    } else if (parts && token.text === '.') {
      parts.push('')
    } else if (parts?.at(-1) === '' && ['word', 'name', 'regex'].includes(token.kind)) {
      parts[parts.length - 1] = unquote(token)
    } else {
      parts = undefined
    }
  }
  return sources.filter((source) => source.at(-1))
}

/** The arguments called `bucket` or `bucketID`, if they are strings or names to which the script assigns a string. */
function bucketArguments(all: Token[]): string[] {
  const after = (names: string[], symbol: string): Token[] =>
    all.filter((_, at) => names.includes(all[at - 2]?.text ?? '') && all[at - 1]?.text === symbol)

  return after(['bucket', 'bucketID'], ':')
    .flatMap((value) => (value.kind === 'word' ? after([value.text], '=') : [value]))
    .filter(({ kind }) => kind === 'string')
    .map(unquote)
}

/** An empty policy stands for the default one. */
function mappedId({ mappings }: BucketNames, database: string, policy: string): string | undefined {
  return mappings.find(
    (mapping) => mapping.database === database && (policy ? mapping.retention_policy === policy : mapping.default),
  )?.bucketID
}

function namedId(names: BucketNames, text: string): string | undefined {
  const { database, policy } = splitBucket(text)
  return names.buckets.find(({ id, name }) => text === name || text === id)?.id ?? mappedId(names, database, policy)
}

function idsOf(request: QueryRequest, names: BucketNames): (string | undefined)[] {
  const { query, language = 'flux', database = '', retentionPolicy = '', values } = request
  const text = language === 'flux' ? withLiterals(query, new Map(values)) : query
  const all = tokens(text, language).filter(isSignificant)

  if (language === 'flux') return bucketArguments(all).map((name) => namedId(names, name))
  if (language === 'sql') return sourcesIn(all).map((source) => namedId(names, source.at(-2) ?? database))

  const sources = sourcesIn(all)
  return (sources.length > 0 ? sources : [['']]).map((source) =>
    mappedId(names, source.at(-3) ?? database, source.at(-2) || retentionPolicy),
  )
}

export function readBucketIds(requests: QueryRequest[], names: BucketNames): Set<string> {
  return new Set(requests.flatMap((request) => idsOf(request, names)).filter((id) => id !== undefined))
}
