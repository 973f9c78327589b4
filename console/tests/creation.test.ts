import { deepEqual, equal, rejects } from 'node:assert/strict'
import { test } from 'node:test'
import { withoutDuplicates } from '../src/server/creation'
import { RequestError } from '../src/server/request-error'

/** A node whose first request fails with this status, before or after it has stored the name. */
function nodeWith(failure?: { status: number; isStored: boolean }): {
  stored: string[]
  create(name: string): Promise<string>
} {
  const stored: string[] = []
  const failures = [failure]
  const create = async (name: string): Promise<string> => {
    const due = failures.pop()
    if (!due || due.isStored) stored.push(name)
    if (due) throw new RequestError(due.status, 'it failed')
    return name
  }

  return { stored, create: withoutDuplicates(create, async (name) => stored.find((other) => other === name)) }
}

test('a creation that is repeated after an unknown outcome leaves exactly one result', async () => {
  for (const status of [0, 503]) {
    for (const isStored of [true, false]) {
      const { stored, create } = nodeWith({ status, isStored })

      await rejects(create('a'), /it failed\. It may have been saved anyway/)
      equal(await create('a'), 'a')
      deepEqual(stored, ['a'])
    }
  }
})

test('a creation that the node has refused fails with the node’s own error', async () => {
  await rejects(nodeWith({ status: 400, isStored: false }).create('a'), { status: 400, message: 'it failed' })
})

test('equal creations count once while they run together, and twice one after the other', async () => {
  const { stored, create } = nodeWith()

  await Promise.all([create('a'), create('a'), create('b')])
  await create('a')

  deepEqual(stored, ['a', 'b', 'a'])
})
