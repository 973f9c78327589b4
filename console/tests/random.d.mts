export function randomSource(seed?: number): { below(limit: number): number; pick<T>(items: readonly T[]): T }
