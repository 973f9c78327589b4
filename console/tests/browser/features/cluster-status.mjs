// The Cluster page, on responses like those of a real cluster whose nodes were killed or frozen.
import { deepEqual, equal } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { go } from '../browser.mjs'
import { comparison, member, peer, pretendCluster, SYNCING } from '../cluster.mjs'
import { withConsole } from '../session.mjs'
import { assertAbsent, eventually, stopSlowPolls } from '../waiting.mjs'

const HEALTHY = {
  ...SYNCING,
  nodes: { nodes: [1, 2, 3].map((id) => member(id, 'active')) },
  metrics: { ...SYNCING.metrics, peers: [peer(2), peer(3)] },
  replicas: { peers: [comparison(2, 'equal'), comparison(3, 'equal')] },
}
const THIRD_DISCONNECTED = { nodes: [member(1, 'active'), member(2, 'active'), member(3, 'disconnected')] }

const row = (page, id) => page.getByRole('row').filter({ hasText: `db${id}.example.com` })
const cell = (page, id, column) => row(page, id).locator(`[data-label="${column}"]`)
const clickReload = (page) => page.getByRole('button', { name: 'Reload' }).click()

async function openHealthyCluster(page) {
  const responses = { ...HEALTHY }
  await pretendCluster(page, responses)
  await stopSlowPolls(page)
  await go(page, 'cluster')
  await page.getByRole('heading', { name: 'Cluster', level: 1 }).waitFor()
  await page.locator('.verdict.good', { hasText: 'All 3 nodes are active' }).waitFor()
  await eventually(() => cell(page, 3, 'Replication lag').innerText(), 'none')
  return responses
}

async function assertThirdNodeIsUnknown(page) {
  await page.locator('.verdict.bad', { hasText: 'db3.example.com:8086 is disconnected' }).waitFor()
  const columns = ['State', 'Data', 'Replication lag', 'Clock offset']
  const texts = () => Promise.all(columns.map((name) => cell(page, 3, name).locator('span').innerText()))
  // The verdict and the table come from one render. A wait would let a stale comparison expire.
  deepEqual(await texts(), ['disconnected', 'unknown', 'unknown', 'unknown'])
  // These texts are the sign that the row is complete, because a page whose comparison hangs never settles.
  equal(await row(page, 3).locator('.good').count(), 0)
}

export const cluster_shows_a_dead_node_as_unknown = (browser, node) =>
  withConsole(browser, node, async (page) => {
    const responses = await openHealthyCluster(page)
    responses.nodes = THIRD_DISCONNECTED
    responses.replicas = { peers: [comparison(2, 'equal'), comparison(3, 'unknown', { error: 'connection refused' })] }
    await clickReload(page)
    await assertThirdNodeIsUnknown(page)
    await cell(page, 3, 'Data').getByText('connection refused').waitFor()
    await assertAccessible(page, 'cluster-node-down')

    responses.metrics = { ...HEALTHY.metrics, peers: [peer(2), peer(3, 4200, 'connection refused')] }
    await clickReload(page)
    await cell(page, 3, 'Replication lag').getByText('at least 42 s').waitFor()
    await cell(page, 3, 'Hinted handoff').getByText('2.10 MB').waitFor()

    responses.nodes = { nodes: [member(1, 'active'), member(2, 'disconnected'), member(3, 'disconnected')] }
    responses.leader = { leader_addr: member(1).addr }
    await clickReload(page)
    await assertAbsent(row(page, 1).getByText('leader'), {
      after: page.locator('.verdict.bad', { hasText: /^No leader.*no majority/ }),
    })

    responses.nodes = { replicator: 'down', nodes: [member(1, 'disconnected')] }
    await clickReload(page)
    await page.locator('.verdict.bad', { hasText: 'The replicator of this node does not respond' }).waitFor()
  })

export const cluster_is_not_green_while_an_idle_peer_cannot_be_reached = (browser, node) =>
  withConsole(browser, node, async (page) => {
    const responses = await openHealthyCluster(page)
    const problem = 'cannot replicate to db3.example.com:8086: connection refused'
    responses.metrics = { ...HEALTHY.metrics, problems: [problem], peers: [peer(2), peer(3, 0, 'connection refused')] }
    await clickReload(page)
    await page.locator('.verdict.doubtful', { hasText: problem }).waitFor()
  })

export const cluster_shows_a_frozen_peer_while_the_comparison_hangs = (browser, node) =>
  withConsole(browser, node, async (page) => {
    const responses = await openHealthyCluster(page)
    responses.nodes = THIRD_DISCONNECTED
    responses.replicas = undefined
    await clickReload(page)
    await assertThirdNodeIsUnknown(page)
    equal(await cell(page, 2, 'Data').innerText(), 'comparing…')
  })

export const cluster_hides_old_values_when_this_node_freezes = (browser, node) =>
  withConsole(browser, node, async (page) => {
    await page.clock.install()
    const responses = await openHealthyCluster(page)
    responses.nodes = undefined
    await Promise.all([page.waitForRequest('**/cluster/nodes'), clickReload(page)])
    await page.clock.fastForward(10_000)
    await page.getByRole('alert').filter({ hasText: 'has not responded for 10 seconds' }).waitFor()
    equal(await page.locator('main .good').count(), 0)

    responses.nodes = HEALTHY.nodes
    await clickReload(page)
    await page.locator('.verdict.good').waitFor()
  })
