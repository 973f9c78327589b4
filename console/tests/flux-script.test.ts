import { deepEqual, equal } from 'node:assert/strict'
import { test } from 'node:test'
import { bucketArguments, definesTask, significantTokens } from '../src/flux/script'

const buckets = (script: string): unknown[] => bucketArguments(significantTokens(script)).map(({ text }) => text)

test('the buckets that a script reads are found, also behind a constant', () => {
  deepEqual(buckets('from(bucket: "a\\t") |> to(bucket: "b")\nfrom(org: "o", bucketID: "1")'), [
    'bucket: "a\\t"',
    'bucketID: "1"',
  ])
  deepEqual(buckets('b = "a"\nbucket = "c"\nfrom(bucket: b) |> filter(fn: (r) => r.b == "x")\nfrom(bucket)'), [
    'bucket: "a"',
    'bucket: "c"',
  ])
  deepEqual(buckets('import m "influxdata/influxdb/monitor"\nm.from(start: 0)'), ['bucket: "_monitoring"'])
  deepEqual(buckets('// from(bucket: "a")\narray.from(rows: [{bucket: "from(bucket: b)"}])'), [])
})

test('a bucket whose name is computed is unknown, not guessed', () => {
  for (const script of [
    'from(bucket: "a" + "b")',
    'from(bucket: "a$'.concat('{b}")'),
    'b = "a" + "b"\nfrom(bucket: b)',
    'b = "a"\nf = (b) => from(bucket: b)',
    'f = (b="a") => from(bucket: b)',
    'b = "a"\nf = () => {\nb = "c"\nreturn from(bucket: b) }',
    'from(bucket: config.b)',
  ])
    deepEqual(buckets(script), [undefined], script)
})

test('option task is recognized anywhere but in comments and strings', () => {
  equal(definesTask('x = 1\noption  task={name: "a"}'), true)
  equal(definesTask('// option task = {}\nx = "option task = {}"\noption tasks = 1'), false)
})
