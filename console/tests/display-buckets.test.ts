import { deepEqual } from 'node:assert/strict'
import { test } from 'node:test'
import type { QueryRequest } from '../src/dashboards/queries/request'
import { readBucketIds } from '../src/display/read-buckets'

const mapping = (database: string, policy: string, isDefault: boolean, bucketID: string) => ({
  database,
  retention_policy: policy,
  default: isDefault,
  bucketID,
})

const NAMES = {
  buckets: [
    { id: 'raw', name: 'home/raw' },
    { id: 'year', name: 'home/year' },
    { id: 'plant', name: 'the plant' },
  ],
  mappings: [
    mapping('home', 'raw', true, 'raw'),
    mapping('home', 'year', false, 'year'),
    mapping('the plant', 'autogen', true, 'plant'),
    mapping('old', 'autogen', true, 'year'),
  ],
}

const CASES: [Partial<QueryRequest>, string[]][] = [
  [{ query: 'from(bucket: "home") |> filter(fn: (r) => r.site == "the plant")' }, ['raw']],
  [{ query: 'b = "home/year"\nfrom(bucket: b) // from(bucket: "home")' }, ['year']],
  [{ query: 'schema.tagValues(bucket: v.bucket, tag: "a")', values: [['bucket', 'the plant']] }, ['plant']],
  [{ query: 'from(bucket: "missing")' }, []],
  [{ language: 'influxql', database: 'home', query: 'SELECT a, b FROM m, "year"./x/' }, ['raw', 'year']],
  [{ language: 'influxql', database: 'home', retentionPolicy: 'year', query: 'SELECT a FROM m' }, ['year']],
  [{ language: 'influxql', database: 'home', query: 'SELECT a FROM (SELECT a FROM "the plant"..m)' }, ['plant']],
  [{ language: 'influxql', database: 'old', query: 'SHOW MEASUREMENTS' }, ['year']],
  [{ language: 'sql', database: 'home', query: 'SELECT 1 FROM m JOIN "home/year".n USING (time)' }, ['raw', 'year']],
]

test('the buckets that are suggested for a display are those that its queries name', () => {
  for (const [request, expected] of CASES) {
    deepEqual([...readBucketIds([{ query: '', values: [], ...request }], NAMES)], expected, request.query)
  }
})
