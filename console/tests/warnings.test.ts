import { deepEqual } from 'node:assert/strict'
import { test } from 'node:test'
import type { Part } from '../src/server/query'
import { type WarnedChange, withChanges } from '../src/server/warned-changes'

const DONE = { statement_id: 0 }
const WARNED = { ...DONE, messages: [{ level: 'warning', text: 'mind the gap' }] }

const alter = (policy: string, options: string): string => `ALTER RETENTION POLICY "${policy}" ON "home" ${options}`
const after = (before: WarnedChange[], text: string, ...results: Part[]): WarnedChange[] =>
  withChanges(before, { text, target: { database: 'home' } }, results)

test('a warning goes only when a change of the same object succeeds', () => {
  const statement = alter('default', 'DURATION 7d')
  const restoring = alter('default', 'DURATION INF')
  const warned = after([], `DROP USER bob; ${statement}`, DONE, { ...WARNED, statement_id: 1 })

  deepEqual(warned, [{ statement, database: 'home', warnings: ['mind the gap'] }])
  deepEqual(after(warned, alter('year', 'DURATION INF'), DONE), warned)
  deepEqual(after(warned, restoring, { ...DONE, error: 'no leader' }), warned)
  deepEqual(after(warned, restoring, DONE), [])
})

test('a warning keeps no statement that may have a password', () => {
  const texts = [
    `CREATE USER bob WITH PASSWORD 'secret'`,
    `SET PASSWORD FOR bob = 'secret'`,
    `CREATE SUBSCRIPTION s ON home.autogen DESTINATIONS ALL 'http://bob:secret@127.0.0.1:9092'`,
  ]

  for (const text of texts) {
    deepEqual(after([], text, WARNED), [{ statement: undefined, database: 'home', warnings: ['mind the gap'] }])
  }
})
