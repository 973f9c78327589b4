const SLICE_BYTES = 1 << 22
/** Longer than any error, so that one which spans two slices is found. */
const OVERLAP_BYTES = 1 << 16
/** Quotes within texts are escaped, and the columns follow a tag with this key. */
const ERROR = /,"error":("(?:[^"\\]|\\.)*")\}(?:,\{|\])/

/** The error of the first statement that has failed in InfluxQL's JSON. The whole text may be too long to parse. */
export async function lateError(answer: Blob): Promise<string | undefined> {
  for (let start = 0; start < answer.size; start += SLICE_BYTES) {
    const text = await answer.slice(start, start + SLICE_BYTES + OVERLAP_BYTES).text()
    const quoted = ERROR.exec(text)?.[1]
    if (quoted) return JSON.parse(quoted)
  }
  return undefined
}
