import { deepEqual, equal, match } from 'node:assert/strict'
import { test } from 'node:test'
import { keysQuery, numericKeysIn, withNumbers } from '../src/dashboards/queries/number-parameters'
import { formOf, problemOf, variableOf } from '../src/dashboards/variable-form'
import { labelsOfFormerNames, withChangedVariable } from '../src/dashboards/variable-names'
import { Table } from '../src/result/table'

const KEYS = new Map([
  ['v', true],
  ['floor', false],
])

const valueOfX = (value: string): Map<string, string> => new Map([['x', value]])

test('a variable of digits is a number beside a numeric field, in arithmetic and as an argument', () => {
  const statements = [
    'v > $x',
    '"v" = $x',
    'v <> $x',
    '$x <= v',
    'v::field != $x',
    'floor::integer = $x',
    'alias >= $x',
    'abs(v) = $x',
    'v = ($x)',
    'floor = abs($x)',
    'SELECT v * $x, percentile(v, $x) FROM m LIMIT $x',
  ]

  for (const statement of statements) {
    equal(withNumbers(statement, valueOfX('-1.5'), KEYS), statement.replaceAll('$x', '-1.5'))
  }
  equal(withNumbers('v -$x', valueOfX('-1'), KEYS), 'v - -1')
})

test('a variable of digits stays a string beside a tag, a string or a key that may be a tag', () => {
  const statements = [
    'floor = $x',
    'floor > $x',
    'floor = ($x)',
    'WHERE (($x)) = floor',
    '(floor) = $x',
    '$x != floor',
    'v::tag = $x',
    '$x = v::tag',
    'unknown <> $x',
    "$x = 'all'",
    "floor = 'f' + $x",
    'SHOW TAG VALUES WITH KEY = $x',
    "v = '$x' -- v > $x",
  ]

  for (const statement of statements) equal(withNumbers(statement, valueOfX('007'), KEYS), statement)
})

test('a value that is more than a number never becomes part of a statement', () => {
  for (const value of ['', '1 OR true', '1\n', '1; DROP DATABASE d', '1h', '--1']) {
    equal(withNumbers('v > $x', valueOfX(value), KEYS), 'v > $x')
  }
})

test('the keys of all sources are looked up only if a number is compared with a key', () => {
  const statement = 'SELECT * FROM (SELECT v FROM "a b".m, d../x/ WHERE v = $x) GROUP BY a, b'

  equal(keysQuery(statement, valueOfX('1')), 'SHOW FIELD KEYS FROM "a b".m, d../x/; SHOW TAG KEYS FROM "a b".m, d../x/')
  equal(keysQuery(statement, valueOfX('hall')), undefined)
  equal(keysQuery('SELECT v * $x FROM m', valueOfX('1')), undefined)
})

test('a key that is a tag in one measurement and a numeric field in another is not numeric', () => {
  const [fields, tags] = [new Table(), new Table()]
  fields.add({
    columns: ['fieldKey', 'fieldType'],
    values: [
      ['v', 'float'],
      ['floor', 'integer'],
    ],
  })
  tags.add({ columns: ['tagKey'], values: [['floor']] })

  deepEqual(numericKeysIn({ results: [fields, tags].map((table) => ({ table, messages: [] })), isCut: false }), KEYS)
})

test('a renamed variable gets its name in all queries and selections, but not in texts or longer names', () => {
  const dashboardWith = (name: string, inBrackets: string) => ({
    charts: [
      { kind: 'Markdown', note: '$room' },
      {
        queries: [
          { query: `f(a: v.${name}, b: ${inBrackets}, c: v.rooms, d: "v.room")` },
          { query: `a = $${name} AND b = $rooms AND c = '$room'`, language: 'sql' },
          {
            query: `room = $${name}`,
            language: 'influxql',
            selection: JSON.stringify({ filters: [{ tag: 'room', values: ['room'], variables: [name] }] }),
          },
        ],
      },
    ],
    variables: [{ name }, { name: 'sensor', query: `sensors(room: v.${name})` }],
  })

  const renamed = withChangedVariable(dashboardWith('room', 'v["room"]'), { name: 'room' }, { name: 'place' })

  const expected = dashboardWith('place', 'v.place')
  deepEqual(renamed.charts, expected.charts)
  deepEqual(renamed.variables, [{ name: 'place', formerNames: ['room'] }, expected.variables[1]])
})

test('the label of a former name counts for the renamed variable, unless another variable now has that name', () => {
  const place = { name: 'place', formerNames: ['area', 'room'] }
  const labels = new Map([['room', 'hall']])

  deepEqual(labelsOfFormerNames([place], labels), [['place', 'hall']])
  deepEqual(labelsOfFormerNames([place, { name: 'room' }], labels), [])
})

test('the form of a variable reads back its policy and its default value', () => {
  const form = { ...formOf(undefined), name: 'room', database: 'home', policy: 'year', measurement: 'm', tag: 'room' }

  const variable = variableOf({ ...form, defaultLabel: 'hall' }, undefined)

  match(String(variable.query), /bucket: "home\/year"/)
  deepEqual(formOf(variable), { ...form, defaultLabel: 'hall', script: variable.query })
})

test('a default value that is not in the list keeps the form from being saved', () => {
  const stored = { name: 'room', type: 'constant', values: ['attic', 'hall'], selected: ['hall'] }

  equal(problemOf(formOf(stored), stored, [stored]), undefined)
  match(problemOf({ ...formOf(stored), lines: 'attic' }, stored, [stored]) ?? '', /“hall” is not among/)
})
