import { FormulaGuard } from '../result/formulas'
import { fluxCsv } from './flux'
import { lateError } from './late-error'
import { callOf, type Target } from './query'
import { request } from './request'
import { INCOMPLETE, requestSql } from './sql'
import { texts } from './stream'

export const FORMATS = { csv: 'application/csv', json: 'application/json' }

async function withoutFormulas({ body }: Response): Promise<Blob> {
  const guard = new FormulaGuard()
  const pieces: string[] = []
  if (body) for await (const piece of texts(body)) pieces.push(guard.push(piece))
  if (!guard.isComplete) throw new Error('The CSV ends within a cell.')
  return new Blob(pieces, { type: 'text/csv' })
}

/** Asks again and saves the whole answer as a file. In CSV, formulas are turned into text unless it `isRaw`. */
export async function download(text: string, target: Target, format: keyof typeof FORMATS, isRaw: boolean) {
  // Otherwise, times in CSV are numbers.
  const response =
    target.language === 'sql'
      ? await requestSql({ text, target }, format)
      : target.language === 'flux'
        ? await fluxCsv({ text, target })
        : await request('query', {
            ...callOf({ text, target }, { time_format: 'rfc3339' }),
            accept: FORMATS[format],
          })
  const file = await (format === 'csv' && !isRaw ? withoutFormulas(response) : response.blob()).catch((cause) => {
    throw new Error(INCOMPLETE, { cause })
  })
  const failure = format === 'json' && target.language !== 'sql' ? await lateError(file) : undefined
  if (failure !== undefined) throw new Error(`The result is incomplete. ${failure}`)

  saveFile(file, `${target.database || 'query'}.${format}`)
}

export function saveFile(file: Blob, name: string): void {
  const url = URL.createObjectURL(file)

  Object.assign(document.createElement('a'), { href: url, download: name }).click()
  URL.revokeObjectURL(url)
}
