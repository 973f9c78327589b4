import { deepEqual, equal } from 'node:assert/strict'
import { test } from 'node:test'
import { completionAt } from '../src/influxql/completion'
import { highlighted } from '../src/influxql/highlight'
import { identifier, literal, regex, source } from '../src/influxql/quote'
import { intervalOf, rangeOf, rangeText, usesRange, withRange } from '../src/influxql/range'
import { explained, hasPassword, statements } from '../src/influxql/statements'
import { tokens } from '../src/influxql/tokens'

const HOSTILE = `a"b'c\\d\n; DROP DATABASE "x" -- /*`

test('tokens are the whole text', () => {
  for (const text of [
    HOSTILE,
    `"open`,
    `'open\nSELECT`,
    '/* open',
    'SELECT a / 2, $time FROM /x\\/y/ WHERE t = 1.5h',
    '$',
  ]) {
    equal(
      tokens(text)
        .map((token) => token.text)
        .join(''),
      text,
    )
  }
})

test('a slash divides after a value, and begins a regular expression elsewhere', () => {
  const kinds = (text: string) =>
    tokens(text)
      .filter((token) => token.text.startsWith('/'))
      .map((token) => token.kind)
  deepEqual(kinds('SELECT a / b, mean(x)/2 FROM m'), ['symbol', 'symbol'])
  deepEqual(kinds('SELECT /a;b/ FROM /c/ WHERE h =~ /d/'), ['regex', 'regex', 'regex'])
})

test('a quoted name or value is one token, whatever it has', () => {
  for (const quoted of [identifier(HOSTILE), literal(HOSTILE), source(HOSTILE)]) equal(tokens(quoted).length, 1, quoted)
  equal(identifier('a"b\\'), '"a\\"b\\\\"')
  equal(literal("it's"), "'it\\'s'")
  equal(source('cpu', 'a b'), '"a b"."cpu"')
  equal(tokens(`/^${regex('a/b.c\n')}/`).length, 1)
})

test('a text is split into statements, and passwords are found in it', () => {
  equal(statements(`SELECT ';' FROM "a;b"; SHOW QUERIES;`).length, 2)
  equal(hasPassword(`create user u with password 'x'`), true)
  equal(hasPassword(`SELECT v::field / 2 FROM m; SET PASSWORD FOR u = 'x'`), true)
  equal(hasPassword(`CREATE SUBSCRIPTION s ON d.p DESTINATIONS ALL 'http://u:x@host:1'`), true)
  equal(hasPassword(`SELECT * FROM m WHERE url = 'http://host:1'`), false)
  equal(hasPassword(`SELECT v FROM m WHERE reason = 'wrong password'`), false)
  for (const text of [
    `SELECT v FROM m SET PASSWORD FOR u = 'x'`,
    `ALTER USER u PASSWORD 'x'`,
    `SELECT 1; PASSWORD 'x'`,
  ])
    equal(hasPassword(text), true, text)
  equal(explained('SELECT a FROM b ; SHOW DATABASES;'), 'EXPLAIN ANALYZE SELECT a FROM b')
  equal(explained('SHOW DATABASES'), undefined)
})

test('the range takes the place of its variables, not of texts that look like them', () => {
  const text = `SELECT mean("$time") FROM m WHERE $time AND h = '$time' GROUP BY time($interval)`
  equal(
    withRange(text, { last: '6h' }),
    `SELECT mean("$time") FROM m WHERE time >= now() - 6h AND time <= now() AND h = '$time' GROUP BY time(2m)`,
  )
  equal(withRange('$timeFilter $other', { from: 1000, to: 2000 }), 'time >= 1000ms AND time < 2000ms $other')
  equal(usesRange(`SELECT '$time'`), false)
  deepEqual(
    ['5m', '24h', '7d', '1w', 'all'].map((last) => intervalOf({ last })),
    ['1s', '5m', '1h', '1h', '1d'],
  )
  for (const text of ['6h', 'all', '1-2']) equal(rangeText(rangeOf(text)!), text)
  equal(rangeOf('1h; DROP'), undefined)
})

test('what may follow is known by place', () => {
  const at = (text: string) => {
    const place = text.indexOf('|')
    const found = completionAt(text.replace('|', ''), place)
    return found && { ...found, words: found.words.slice(0, 1) }
  }
  const names = (text: string) => at(text)?.names
  deepEqual(at('SE|')?.words, ['SELECT'])
  deepEqual(names('SELECT | FROM "cpu"'), ['fields', 'tags'])
  deepEqual(names('SELECT mean(us|) FROM cpu'), ['fields', 'tags'])
  deepEqual(names('SELECT * FROM "c|'), ['measurements'])
  deepEqual(names('SHOW TAG KEYS ON |'), ['databases'])
  deepEqual(at('SELECT * |')?.words, ['FROM'])
  deepEqual(at('SELECT * FROM m |')?.words, ['WHERE $time'])
  deepEqual(names('SELECT * FROM m GROUP BY |'), ['tags'])
  deepEqual(at('SELECT v FROM "p"."m;" WHERE "ho st" != \'a|\' LIMIT 1; SHOW'), {
    from: 40,
    to: 43,
    typed: 'a',
    words: [],
    names: ['values'],
    source: '"p"."m;"',
    tag: 'ho st',
  })
  for (const text of ['-- SEL|', 'SELECT "a"|', 'SELECT v FROM m LIMIT 1|', "SELECT 'x|"])
    equal(at(text), undefined, text)
})

test('the words for meters and held values are offered where they may stand', () => {
  const offers = (text: string, word: string): boolean => completionAt(text, text.length)?.words.includes(word) ?? false
  equal(offers('SELECT inc', 'increase()'), true)
  equal(offers('SELECT mean(v), time_', 'time_held()'), true)
  equal(offers('SELECT mean(v) FROM m GROUP BY time(1h) ', 'fill(hold, 1d)'), true)
  equal(offers('SELECT mean(v) FROM m WHERE $time fi', 'fill(hold, 1d)'), true)
  equal(offers('SELECT mean(v) FROM m GROUP BY time(1h) fill(h', 'hold, 1d'), true)
  equal(offers('SELECT mean(h', 'hold, 1d'), false)
})

test('functions and the options of fill are highlighted, but not the fields and tags that have their names', () => {
  const marked = (text: string): string =>
    highlighted(text, 'influxql')
      .filter((token) => token.kind === 'keyword')
      .map((token) => token.text)
      .join(' ')
  equal(marked('SELECT INCREASE(a), time_held(b) FROM m fill( hold, 1d)'), 'SELECT INCREASE time_held FROM fill hold')
  equal(marked('SELECT mean(hold), increase, other(time_held) FROM m GROUP BY hold'), 'SELECT mean FROM GROUP BY')
})
