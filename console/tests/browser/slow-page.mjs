// The slow mode, in which a test that does not wait for the page fails every time instead of rarely.
const DELAY_MS = 200

/** Runs in the page, before its own script. A test that sets `page.clock` replaces the frames with that clock's. */
function slowDown(delayMs) {
  const { fetch, setTimeout, clearTimeout, requestAnimationFrame } = globalThis

  // A route could not delay the responses that a test makes up, and would buffer those that the node streams.
  globalThis.fetch = async (url, options) => {
    const response = await fetch(url, options).finally(() => new Promise((resolve) => setTimeout(resolve, delayMs)))
    options?.signal?.throwIfAborted()
    return response
  }

  let lastTimer
  globalThis.setTimeout = (callback, ...rest) => {
    lastTimer = { callback, id: setTimeout(callback, ...rest) }
    return lastTimer.id
  }
  const frames = new Set()
  globalThis.requestAnimationFrame = (callback) => {
    // Preact runs its effects after a frame or a short timer, whichever comes first. The timer would undo the delay.
    if (lastTimer?.callback === callback) clearTimeout(lastTimer.id)

    const id = setTimeout(() => requestAnimationFrame((time) => frames.delete(id) && callback(time)), delayMs)
    frames.add(id)
    return id
  }
  globalThis.cancelAnimationFrame = (id) => frames.delete(id)
}

/** Delays each response and each animation frame in the pages of a context, if SLOW_PAGE=1. */
export async function slowDownIfAsked(context) {
  if (process.env.SLOW_PAGE === '1') await context.addInitScript(slowDown, DELAY_MS)
}
