import { isSignificant, type Token, tokens, unquote } from '../influxql/tokens'
import { languageOf } from '../language'
import type { Source } from './lookup'
import type { QuerySpec } from './query-spec'

/** The parts of the dotted name at the start of the tokens. `db..m` has an empty part. */
function dottedName(following: Token[]): string[] {
  const parts = ['']
  for (const token of following) {
    if (token.text === '.') parts.push('')
    else if (parts.at(-1) === '' && (token.kind === 'name' || token.kind === 'word'))
      parts[parts.length - 1] = unquote(token)
    else break
  }
  return parts
}

/** The measurement after the last `FROM` of a `SELECT`, and whether the statement names its retention policy. */
export function statementSource(spec: QuerySpec): (Source & { namesPolicy: boolean }) | undefined {
  const language = languageOf(spec)
  const all = tokens(spec.q ?? '', language).filter(isSignificant)
  const index = all.map(({ kind, text }) => kind === 'keyword' && text.toUpperCase() === 'FROM').lastIndexOf(true)
  const [measurement, ...qualifiers] = index < 0 ? [] : dottedName(all.slice(index + 1)).reverse()
  if (!measurement || all[0]?.text.toUpperCase() !== 'SELECT') return undefined
  const [policy, database] =
    language === 'sql' ? (qualifiers[0]?.split('/') ?? []).concat('', '').slice(0, 2).reverse() : qualifiers
  const defaultPolicy = language === 'sql' ? '' : (spec.rp ?? '')
  return {
    database: database || (spec.db ?? ''),
    policy: policy || defaultPolicy,
    measurement,
    namesPolicy: language === 'sql' || Boolean(policy),
  }
}
