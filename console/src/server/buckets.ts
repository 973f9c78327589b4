/** Buckets and the organization, as clients of InfluxDB 2.x see them. */
import { json, request } from './request'

const PATH = 'api/v2/buckets'

/** Without this header, a request with a password gets the buckets of 1.x, whose names are all `database/policy`. */
const V2_BUCKETS = { 'X-Hyperbytedb-V2-Buckets': '1' }

interface BucketPage {
  buckets: { id: string; name: string }[]
  links: { next?: string }
}

/** The name of every retention policy as a bucket, sorted. The node lists at most 100 at a time, whatever the limit. */
export async function loadBucketNames(signal?: AbortSignal): Promise<string[]> {
  const all: BucketPage['buckets'] = []
  for (;;) {
    const page = await json<BucketPage>(PATH, { parameters: { after: all.at(-1)?.id }, headers: V2_BUCKETS, signal })
    all.push(...page.buckets)
    if (!page.links.next) return all.map(({ name }) => name).sort()
  }
}

/** 0 seconds keep the points forever. */
export function createBucket(name: string, everySeconds: number): Promise<Response> {
  const body = JSON.stringify({ name, retentionRules: [{ everySeconds }] })
  return request(PATH, { method: 'POST', headers: V2_BUCKETS, body })
}

/** A node has exactly one organization. */
export async function loadOrganizationName(): Promise<string> {
  const { orgs } = await json<{ orgs: [{ name: string }] }>('api/v2/orgs')
  return orgs[0].name
}
