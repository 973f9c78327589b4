/** The requests with which the form saves an alert and tests its receiver. */
import { assertDatabaseCreated } from '../admin/created'
import type { Access } from '../server/access'
import { execute } from '../server/query'
import { deleteSecret, loadSecrets, setSecret } from '../server/secrets'
import { runStatus } from '../server/task-status'
import { createTask, deleteTask, loadRuns, loadTask, requestRun, type TaskRun } from '../server/tasks'
import { newSecretName, type Receiver } from './receivers'
import { STATE_BUCKET, testScript } from './script'

/** Every run stores points, and every series that has fired counts towards the limit of tag values until they expire. */
export const STATE_DAYS = 30

const POLL_MS = 250
/** A run may wait 60 seconds for its requests, and before that for a free slot. */
const TEST_LIMIT_MS = 90_000

export const hasStateBucket = ({ databases }: Access): boolean => databases.some(({ name }) => name === STATE_BUCKET)

/** Why the user's alert could not store its state. The node would accept the task, and fail each of its runs. */
export function stateBucketProblem({ canRead, canWrite }: Access): string | undefined {
  if (canRead(STATE_BUCKET) && canWrite(STATE_BUCKET)) return undefined
  return (
    `An alert keeps its state in the database “${STATE_BUCKET}”, which you may not read and write. ` +
    'Ask an administrator to create it, and to grant you ALL on it.'
  )
}

export async function createStateBucket(): Promise<void> {
  await execute({ text: `CREATE DATABASE ${STATE_BUCKET} WITH DURATION ${STATE_DAYS}d`, target: {}, isConfirmed: true })
  await assertDatabaseCreated(STATE_BUCKET)
}

/** The node's request would also replace a secret, which other tasks may use. */
export async function createSecret(name: string, value: string): Promise<void> {
  const secrets = await loadSecrets()
  if (secrets.names.includes(name)) throw new Error(`The secret “${name}” exists already. Choose it under “Secret”.`)
  await setSecret(secrets, name, value)
}

async function finishedRun(taskId: string): Promise<TaskRun> {
  const deadline = performance.now() + TEST_LIMIT_MS
  while (performance.now() < deadline) {
    await new Promise((resolve) => setTimeout(resolve, POLL_MS))
    const [run] = await loadRuns(taskId)
    if (run && run.status !== 'scheduled') return run
  }
  throw new Error(`The test did not run within ${TEST_LIMIT_MS / 1000} seconds. Other tasks may occupy all slots.`)
}

/** A task or secret that a test could not delete. */
export interface Leftover {
  kind: 'task' | 'secret'
  error: Error
  /** The command that deletes it. */
  command: string
}

/** A leftover is not thrown, since it would replace the outcome of the test. */
type LeftoverHandler = (leftover: Leftover) => void

async function deleteTestTask(id: string, onLeftover: LeftoverHandler): Promise<void> {
  try {
    await deleteTask(id)
  } catch (error) {
    onLeftover({ kind: 'task', error: error as Error, command: `hyperbytedb influx task delete --id ${id}` })
  }
}

async function deleteTestSecret(name: string, onLeftover: LeftoverHandler): Promise<void> {
  try {
    await deleteSecret(await loadSecrets(), name)
  } catch (error) {
    onLeftover({ kind: 'secret', error: error as Error, command: `hyperbytedb influx secret delete --key ${name}` })
  }
}

async function runTestTask(receiver: Receiver, onLeftover: LeftoverHandler): Promise<void> {
  const { id } = await createTask({ flux: testScript(receiver), status: 'active' })
  try {
    await requestRun(id)
    const run = await finishedRun(id)

    // A run whose request was refused counts as a success.
    if (run.undeliveredRequests) throw new Error(`Not delivered. ${(await loadTask(id)).lastUndeliveredError ?? ''}`)
    if (run.status !== 'success') throw new Error(`Not delivered. ${runStatus(run).details?.[0] ?? ''}`)
  } finally {
    await deleteTestTask(id, onLeftover)
  }
}

/** Throws unless the receiver accepts a message. Only a task can send, so one exists during the test. */
export async function sendTest(receiver: Receiver, onLeftover: LeftoverHandler): Promise<void> {
  if (receiver.newUrl === undefined) return runTestTask(receiver, onLeftover)

  // A URL with a typo must not stay behind as a secret.
  const secret = newSecretName('test')
  await createSecret(secret, receiver.newUrl)
  try {
    await runTestTask({ ...receiver, secret }, onLeftover)
  } finally {
    await deleteTestSecret(secret, onLeftover)
  }
}
