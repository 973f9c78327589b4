// How the tests wait. Playwright's actions and `waitFor` wait by themselves, and get the same deadline.
import { deepEqual, equal, match } from 'node:assert/strict'
import { setTimeout } from 'node:timers/promises'

/** Only a failing test waits this long, so it can be generous enough for a machine that has other work. */
export const DEADLINE_MS = 180_000
const POLL_MS = 25

/** Waits until `read` returns the expected value, or a text that matches it. Fails with the difference if it never does. */
export async function eventually(read, expected, message) {
  const assert = expected instanceof RegExp ? match : deepEqual
  const deadline = performance.now() + DEADLINE_MS
  for (;;) {
    try {
      return assert(await read(), expected)
    } catch (error) {
      if (performance.now() > deadline) throw new Error(`${message ?? ''}\n${error.message}`, { cause: error })
    }
    await setTimeout(POLL_MS)
  }
}

/** Waits until the page has rendered the address that it has now. Its data may still be loading. */
export const isRendered = (page) =>
  eventually(
    () => page.evaluate(() => document.documentElement.dataset.address === location.hash),
    true,
    'the page has rendered its address',
  )

/** Runs in the page, before its own script. A streamed answer counts only until its first byte. */
export function countRequests() {
  const counts = { begun: 0, ended: 0 }
  globalThis.requestCounts = counts
  for (const [owner, name] of [
    [globalThis, 'fetch'],
    [Response.prototype, 'json'],
    [Response.prototype, 'text'],
  ]) {
    const call = owner[name]
    owner[name] = function (...args) {
      counts.begun++
      return call.apply(this, args).finally(() => counts.ended++)
    }
  }
}

/** Runs in the page. The effects of a response run after the next frame, and may send further requests. */
async function staysIdleForAFrame() {
  const { begun, ended } = globalThis.requestCounts
  if (ended < begun) return false

  await new Promise((resolve) => requestAnimationFrame(() => globalThis.setTimeout(resolve)))
  return globalThis.requestCounts.begun === begun
}

/** Waits until the page has rendered its address and the responses to all its requests. */
export async function isSettled(page) {
  await isRendered(page)
  await eventually(() => page.evaluate(staysIdleForAFrame), true, 'the page has no request left')
}

/**
 * Fails if the page shows something once it shows `after`, or once it has settled. Waiting for the absence itself would
 * also pass on a page that has not loaded yet.
 */
export async function assertAbsent(locator, { after }) {
  await after.first().waitFor()
  equal(await locator.count(), 0, `${locator} is on the page`)
  await isSettled(locator.page())
  equal(await locator.count(), 0, `${locator} is on the page once that has settled`)
}

/**
 * Keeps the page from starting its slow polls from now on. They would do the work of a broken button long before the
 * deadline, so a test of that button would prove nothing.
 */
export const stopSlowPolls = (page) =>
  page.evaluate((slowMs) => {
    const start = globalThis.setTimeout
    globalThis.setTimeout = (callback, ms, ...rest) => (ms >= slowMs ? 0 : start(callback, ms, ...rest))
  }, 15_000)
