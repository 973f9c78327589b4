/** Buckets and the organization, as clients of InfluxDB 2.x see them. */
import { json, request } from './request'

const PATH = 'api/v2/buckets'

/** Without this header, a request with a password gets the buckets of 1.x, whose names are all `database/policy`. */
const V2_BUCKETS = { 'X-Hyperbytedb-V2-Buckets': '1' }

export interface Bucket {
  id: string
  name: string
}

/** The names under which InfluxQL reaches a bucket. */
export interface Mapping {
  database: string
  retention_policy: string
  default: boolean
  bucketID: string
}

interface BucketPage {
  buckets: Bucket[]
  links: { next?: string }
}

/** Every retention policy as a bucket, sorted by name. The node lists at most 100 at a time, whatever the limit. */
export async function loadBuckets(signal?: AbortSignal): Promise<Bucket[]> {
  const all: Bucket[] = []
  for (;;) {
    const page = await json<BucketPage>(PATH, { parameters: { after: all.at(-1)?.id }, headers: V2_BUCKETS, signal })
    all.push(...page.buckets)
    if (!page.links.next) return all.sort((a, b) => (a.name < b.name ? -1 : 1))
  }
}

export async function loadBucketNames(signal?: AbortSignal): Promise<string[]> {
  return (await loadBuckets(signal)).map(({ name }) => name)
}

/** The mappings of one database name, or of all. A bucket's own names count as one. */
export async function loadMappings(database: string | undefined, signal?: AbortSignal): Promise<Mapping[]> {
  return (await json<{ content: Mapping[] }>('api/v2/dbrps', { parameters: { db: database }, signal })).content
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
