// The libraries @influxdata/influxdb-client and influxdb-client-apis against the empty server whose URL is named.
const assert = require('node:assert/strict')
const { InfluxDB, Point, setLogger } = require('@influxdata/influxdb-client')
const { AuthorizationsAPI, BucketsAPI, DeleteAPI, OrgsAPI, SetupAPI } = require('@influxdata/influxdb-client-apis')

const url = process.argv[2]
// The library logs the refusals that are expected here.
setLogger({ error() {}, warn() {} })

function write(client, bucket) {
  const writer = client.getWriteApi('home', bucket, 's', { maxRetries: 0 })
  writer.writePoints([0, 1, 2].map((n) => new Point('m').uintField('v', n).timestamp(1700000000 + n)))
  return writer.close()
}

async function main() {
  const setup = new SetupAPI(new InfluxDB({ url }))
  assert.equal((await setup.getSetup()).allowed, true)
  const body = { username: 'keeper', password: 'keeper-password', org: 'home', bucket: 'first' }
  const operator = new InfluxDB({ url, token: (await setup.postSetup({ body })).auth.token })
  const orgID = (await new OrgsAPI(operator).getOrgs({ org: 'home' })).orgs[0].id

  const buckets = new BucketsAPI(operator)
  await assert.rejects(buckets.getBuckets({ orgID, name: 'readings' }), { statusCode: 404, code: 'not found' })
  const { id } = await buckets.postBuckets({ body: { orgID, name: 'readings' } })
  assert.equal((await buckets.getBuckets({ orgID, name: 'readings' })).buckets[0].id, id)

  const tokens = new AuthorizationsAPI(operator)
  const permissions = [{ action: 'write', resource: { type: 'buckets', id, orgID } }]
  const token = await tokens.postAuthorizations({ body: { orgID, permissions } })
  const agent = new InfluxDB({ url, token: token.token })
  await write(agent, 'readings')
  await assert.rejects(write(agent, 'first'), { statusCode: 403, code: 'forbidden' })
  const range = { start: '2023-11-14T22:13:20Z', stop: '2023-11-14T22:13:21Z', predicate: '_measurement="m"' }
  const request = { org: 'home', bucket: 'readings', body: range }
  await assert.rejects(new DeleteAPI(agent).postDelete(request), { statusCode: 403 })
  await new DeleteAPI(operator).postDelete(request)
  await tokens.deleteAuthorizationsID({ authID: token.id })
  await assert.rejects(write(agent, 'readings'), { statusCode: 401 })
  process.stdout.write('all good\n')
}

main()
