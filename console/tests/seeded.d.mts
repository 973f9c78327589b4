export function withSeed(test: (pick: <T>(items: readonly T[]) => T) => void | Promise<void>): Promise<void>
