import { deepEqual, equal } from 'node:assert/strict'
import { test } from 'node:test'
import { errorToken } from '../src/explorer/error-marker'
import { currentRunError, stateStatus } from '../src/server/task-status'
import type { Task, TaskFields } from '../src/server/tasks'
import {
  changedFields,
  editedFields,
  overwritesScript,
  withDescription,
  withScript,
  withStatus,
} from '../src/tasks/edits'

const STORED: TaskFields = { flux: 'a\r\nb', description: 'old', status: 'active' }

test('only changed members are sent, and never none', () => {
  deepEqual(changedFields(STORED, { description: '', status: 'active' }), { description: '' })
  deepEqual(changedFields(STORED, { flux: 'c', status: 'inactive' }), { flux: 'c', status: 'inactive' })
  equal(changedFields(STORED, {}), undefined)
  equal(changedFields(STORED, { flux: 'a\nb\n', description: 'old' }), undefined)
  equal(changedFields({ flux: 'a', status: 'active' }, { description: '' }), undefined)
})

test("somebody else's change stays, unless the user has edited the same member", () => {
  const other: TaskFields = { flux: 'theirs', description: 'old', status: 'inactive' }
  deepEqual(changedFields(other, { description: 'mine' }), { description: 'mine' })
  equal(overwritesScript(other, { description: 'mine' }), false)

  const edits = withScript({}, STORED, 'mine')
  equal(overwritesScript(STORED, edits), false)
  equal(overwritesScript(other, edits), true)
  equal(overwritesScript(other, withScript(edits, other, 'mine, typed after a refresh')), true)
})

test('after an undo, the editor follows the stored script again', () => {
  const edits = withScript(withScript({}, STORED, 'mine'), STORED, STORED.flux)
  equal(editedFields({ ...STORED, flux: 'theirs' }, edits).flux, 'theirs')
})

test("a member that was changed and set back does not undo somebody else's change", () => {
  const touched = withStatus(withDescription({}, STORED, 'mine'), STORED, 'inactive')
  deepEqual(changedFields(STORED, touched), { description: 'mine', status: 'inactive' })

  const setBack = withStatus(withDescription(touched, STORED, 'old'), STORED, 'active')
  const paused: TaskFields = { ...STORED, description: 'theirs', status: 'inactive' }
  deepEqual(changedFields(paused, withScript(setBack, STORED, 'mine')), { flux: 'mine' })
})

test('the error of a run is marked only until the task is changed', () => {
  const task: Task = { id: '1', name: 'a', status: 'active', lastRunError: 'e', lastRunAt: '2026-01-01T12:00:00.5Z' }
  equal(currentRunError(task), 'e')
  equal(currentRunError({ ...task, updatedAt: '2026-01-01T12:00:00Z' }), 'e')
  equal(currentRunError({ ...task, updatedAt: '2026-01-01T12:00:01Z' }), undefined)
})

test('a task whose last run succeeded shows an undelivered request for a day, and a warning', () => {
  const task: Task = { id: '1', name: 'a', status: 'active', lastRunStatus: 'success' }
  const refused = { ...task, lastUndeliveredAt: '2026-01-01T12:00:00Z' }
  equal(stateStatus(refused, Date.parse('2026-01-02T11:59:00Z')).text, 'not delivered')
  equal(stateStatus(refused, Date.parse('2026-01-02T12:01:00Z')).text, 'scheduled')
  equal(stateStatus({ ...task, lastRunWarning: 'w' }, 0).text, 'needs attention')
})

test("an error in a task is marked without replacing the time range's variables", () => {
  const script = 'f(a: v.timeRangeStart, b: nope)'
  equal(errorToken('invalid options: line 1, column 27: x', script, undefined, 'flux')?.text, 'nope')
})
