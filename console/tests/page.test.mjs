import { deepEqual, equal, ok } from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { page } from '../build.mjs'
import { bundles } from '../bundle.mjs'
import { unsupportedCalls } from './browser-support.mjs'

/** More would make the first visit slow on a phone. */
const SIZE_MAX = 250_000

test('the page is small', async (context) => {
  const size = gzipSync(await page(), { level: 9 }).length
  context.diagnostic(`${size} bytes, gzipped`)
  ok(size <= SIZE_MAX, `${size} bytes`)
})

test('text never becomes HTML', () => {
  const files = readdirSync('src', { recursive: true }).filter((name) => /\.tsx?$/.test(name))
  ok(files.length > 30)
  for (const name of files) {
    const text = readFileSync(`src/${name}`, 'utf8')
    equal(
      /inner_?HTML|outerHTML|insertAdjacentHTML|createContextualFragment|document\.write|\beval\(|new Function/i.exec(
        text,
      )?.[0],
      undefined,
      name,
    )
  }
})

test('the page uses nothing that the oldest browsers lack', async () => {
  const tooNew = 'AbortSignal.timeout(1);list.toSorted();list.at(0);new URLPattern();requestIdleCallback(f)'
  deepEqual(unsupportedCalls(tooNew), ['URLPattern', 'AbortSignal.timeout', 'requestIdleCallback', 'toSorted'])

  const { script, style } = await bundles()
  deepEqual(unsupportedCalls(script), [])
  ok(!style.includes('light-dark('))
})
