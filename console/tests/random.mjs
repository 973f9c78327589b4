/** A seeded source of random choices. TEST_SEED selects other ones. */
export function randomSource(seed = Number(process.env.TEST_SEED ?? 1)) {
  let state = seed
  const below = (limit) => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0
    return Math.floor((state / 2 ** 32) * limit)
  }
  return { below, pick: (items) => items[below(items.length)] }
}
