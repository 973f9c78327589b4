import { request } from './request'

/** Reads `/metrics` once. The result gives the values of all samples of a metric, whatever their labels. */
export async function metricSamples(signal?: AbortSignal): Promise<(name: string) => number[]> {
  const text = await (await request('metrics', { signal })).text()
  return (name: string): number[] =>
    [...text.matchAll(new RegExp(`^${name}(?:{.*})? (.+)$`, 'gm'))].map(([, value]) => Number(value))
}
