/** The link from a chart to the form of a new alert. */
import type { QuerySpec } from '../explorer/query-spec'
import { activeSelection, type TagFilter } from '../explorer/selection'
import { statementSource } from '../explorer/statement-source'
import { follows } from '../flux/script'
import { isSignificant, type Token, tokens, unquote } from '../influxql/tokens'
import { languageOf } from '../language'
import type { Watched } from './definition'
import { splitBucket } from './script'

const AGGREGATE = /^(mean|avg|median|min|max|sum|first|last)$/i

const isName = (token: Token | undefined): token is Token => token?.kind === 'word' || token?.kind === 'name'

/** The comparisons `name = 'text'`, in Flux `r.name == "text"` or `r["name"] == "text"`. */
function equalities(all: Token[]): [name: string, value: string][] {
  return all.flatMap((value, index): [string, string][] => {
    if (value.kind !== 'string' || !follows(all, index, '=')) return []

    const before = all.slice(0, follows(all, index, ':', ':', 'tag', '=') ? index - 4 : index)
    const name = before.findLast(({ text }) => text !== '=' && text !== ']')
    return name && name.kind !== 'symbol' ? [[unquote(name), unquote(value)]] : []
  })
}

function typedFilters(all: Token[]): TagFilter[] {
  // With these words, a comparison need not hold for every row.
  if (all.some(({ text }) => /^(or|not)$/i.test(text))) return []

  return [...new Map(equalities(all))]
    .filter(([tag]) => !['_measurement', '_field', 'time'].includes(tag))
    .map(([tag, value]) => ({ tag, values: [value] }))
}

/** A guess at what a typed statement reads. The form shows it, and replaces a field that does not exist. */
function typedSource(spec: QuerySpec): Watched {
  const language = languageOf(spec)
  const all = tokens(spec.q ?? '', language).filter(isSignificant)
  const filters = typedFilters(all)
  if (language === 'flux') {
    const compared = new Map(equalities(all).reverse())
    const bucket = all.find(({ kind }, index) => kind === 'string' && follows(all, index, 'bucket', ':'))
    const place = splitBucket(bucket ? unquote(bucket) : (spec.db ?? ''))
    return { ...place, measurement: compared.get('_measurement') ?? '', field: compared.get('_field') ?? '', filters }
  }

  const { database = spec.db ?? '', policy = '', measurement = '' } = statementSource(spec) ?? {}
  const aggregated = all.find((_, index) => follows(all, index, '(') && AGGREGATE.test(all[index - 2]?.text ?? ''))
  const field = aggregated ?? all[1]
  return { database, policy, measurement, field: isName(field) ? unquote(field) : '', filters }
}

function watchedBy(spec: QuerySpec): Watched {
  const selection = activeSelection(spec)
  if (!selection) return typedSource(spec)

  const { measurement, fields, filters } = selection
  return { database: spec.db ?? '', policy: spec.rp ?? '', measurement, field: fields[0]?.name ?? '', filters }
}

export function newAlertParameters(spec: QuerySpec): Record<string, string> {
  const { database, policy, measurement, field, filters } = watchedBy(spec)
  const pairs = filters.flatMap(({ tag, values }) => values.map((value): [string, string] => [tag, value]))
  return { new: '1', db: database, rp: policy, measurement, field, tags: new URLSearchParams(pairs).toString() }
}

/** The reverse of `newAlertParameters`. `database` is the one in the link, or else the usual one. */
export function linkedSource(parameters: Record<string, string>, database: string): Watched {
  const { rp = '', measurement = '', field = '' } = parameters
  // In InfluxQL, an empty value finds the series without the tag. In Flux, it finds none.
  const tags = new URLSearchParams([...new URLSearchParams(parameters.tags)].filter(([, value]) => value))
  const filters = [...new Set(tags.keys())].map((tag) => ({ tag, values: [...new Set(tags.getAll(tag))] }))
  return { database, policy: rp, measurement, field, filters }
}
