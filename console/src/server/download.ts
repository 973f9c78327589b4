import { callOf, type Target } from './query'
import { request } from './request'
import { requestSql } from './sql'

export const FORMATS = { csv: 'application/csv', json: 'application/json' }

/** Asks again and saves the whole answer as a file. */
export async function download(text: string, target: Target, format: keyof typeof FORMATS) {
  // Otherwise, times in CSV are numbers.
  const response =
    target.language === 'sql'
      ? await requestSql({ text, target }, format)
      : await request('query', {
          ...callOf({ text, target }, { time_format: 'rfc3339' }),
          accept: FORMATS[format],
        })
  const url = URL.createObjectURL(await response.blob())
  const anchor = Object.assign(document.createElement('a'), {
    href: url,
    download: `${target.database || 'query'}.${format}`,
  })
  anchor.click()
  URL.revokeObjectURL(url)
}
