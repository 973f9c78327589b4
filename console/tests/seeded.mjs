// Random choices that TEST_SEED repeats.

/** Runs a test with `pick`, which returns a random item of a list. A failure names the seed. */
export async function withSeed(test) {
  const seed = Number(process.env.TEST_SEED ?? Math.floor(Math.random() * 2 ** 32))
  let state = seed
  const pick = (items) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return items[Math.floor((state / 2 ** 32) * items.length)]
  }
  try {
    await test(pick)
  } catch (error) {
    throw new Error(`TEST_SEED=${seed}: ${error.stack}`)
  }
}
