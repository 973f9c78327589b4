import { request } from './request'

/** Reads `/metrics` once. The result gives the values of a metric's samples, or of those with a label. */
export async function metricSamples(signal?: AbortSignal): Promise<(name: string, label?: string) => number[]> {
  const text = await (await request('metrics', { signal })).text()
  return (name: string, label = ''): number[] =>
    [...text.matchAll(new RegExp(`^${name}(?:{.*})? (.+)$`, 'gm'))]
      .filter(([line]) => line.includes(label))
      .map(([, value]) => Number(value))
}
