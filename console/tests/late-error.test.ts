import { equal } from 'node:assert/strict'
import { test } from 'node:test'
import { lateError } from '../src/server/late-error'

const LOOKALIKE = ',"error":"no"}]}'
const series = [{ name: 'm', tags: { a: 'b', error: 'no' }, columns: ['time', 'error'], values: [[1, LOOKALIKE]] }]
const errorOf = (...results: object[]) => lateError(new Blob([`${JSON.stringify({ results })}\n`]))

test('a download has failed if a statement ends with an error, and the first error is the reason', async () => {
  const error = 'file "a\\b" is corrupt'
  const failed = { statement_id: 0, series, error }
  equal(await errorOf(failed), error)
  equal(await errorOf(failed, { statement_id: 1, error: 'not executed' }), error)
})

test('an error is found between long results, also where two slices meet', async () => {
  const withText = (length: number) => [{ columns: ['v'], values: [['x'.repeat(length)]] }]
  for (let length = 2 ** 22 - 100; length < 2 ** 22 - 60; length += 7) {
    const failed = { statement_id: 0, series: withText(length), error: 'stopped' }
    equal(await errorOf(failed, { statement_id: 1, series: withText(2 ** 22) }), 'stopped')
  }
})

test('tags, columns and values that look like an error do not fail a download', async () => {
  equal(await errorOf({ statement_id: 0, series }, { statement_id: 1, series }), undefined)
})
