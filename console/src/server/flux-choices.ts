import { rank } from '../completion'
import { type FluxNames, fluxCompletionAt } from '../flux/completion'
import { fluxString } from '../flux/syntax'
import type { Choices } from '../parts/editor'
import { fluxColumn, UNBOUNDED } from './flux'
import { cachedNames } from './name-cache'
import { NAMES_MAX } from './schema'

/** The call that lists the names in the column `_value`. Flux finds them, because only the node can resolve a bucket. */
function listing({ kind, bucket, measurements }: FluxNames): string | undefined {
  if (kind === 'buckets') return 'buckets() |> rename(columns: {name: "_value"})'
  if (!bucket) return undefined
  if (kind === 'measurements') return `schema.measurements(${bucket}, ${UNBOUNDED})`

  const condition = measurements.map((name) => `r._measurement == ${name}`).join(' or ') || 'true'
  return `schema.fieldKeys(${bucket}, predicate: (r) => ${condition}, ${UNBOUNDED})`
}

async function loadNames(names: FluxNames, typed: string): Promise<string[]> {
  const call = listing(names)
  if (!call) return []

  const script = `import "influxdata/influxdb/schema"
import "strings"
${call}
  |> filter(fn: (r) => strings.containsStr(v: strings.toLower(v: r._value), substr: ${fluxString(typed.toLowerCase())}))
  |> limit(n: ${NAMES_MAX})`
  return cachedNames([script], () => fluxColumn(script, '_value'))
}

/** What may be written at the cursor of a Flux script. */
export async function fluxChoicesAt(text: string, at: number): Promise<Choices | undefined> {
  const completion = fluxCompletionAt(text, at)
  if (!completion) return undefined

  const { from, to, typed, words, names } = completion
  if (!names) return { from, to, choices: words }

  const candidates = (await loadNames(names, typed)).map((name) => ({ name, choice: fluxString(name) }))
  return { from, to, choices: rank(candidates, typed) }
}
