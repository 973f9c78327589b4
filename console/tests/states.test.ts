import { deepEqual, equal } from 'node:assert/strict'
import { test } from 'node:test'
import { evidentStates, STATES_MAX, type StateRow, statesOf } from '../src/result/states'
import { Table } from '../src/result/table'
import { randomSource } from './random.mjs'

test('the states of interleaved series in descending order give each point its value', () => {
  const { pick } = randomSource()
  const points = Array.from({ length: 300 }, (_, second) => ({
    time: 1000 * (300 - second),
    value: pick(['open', 'tilted', 'closed']),
    door: pick(['front', 'back']),
  }))
  const table = new Table('influxql')
  const values = points.map(({ time, value, door }) => [new Date(time).toISOString(), value, 'sensor', door])
  table.add({ name: 'door', columns: ['time', 'position', 'domain', 'entity_id'], values })

  const states = statesOf([table])
  deepEqual(states?.values, ['closed', 'open', 'tilted'])
  for (const { time, value, door } of points) {
    const changes: StateRow['changes'] = states?.rows.find(({ label }) => label === door)?.changes ?? []
    equal(changes.filter((change) => change.time <= time).at(-1)?.value, value)
  }
})

test('a tag is no state, neither after a number nor among the sorted columns of a wildcard', () => {
  const tableOf = (columns: string[], ...rows: (string | number)[][]) => {
    const table = new Table('influxql')
    const values = rows.map((row, second) => [new Date(1000 * second).toISOString(), ...row])
    table.add({ name: 'm', columns: ['time', ...columns], values })
    return [table]
  }

  deepEqual(statesOf(tableOf(['running', 'room'], [0, 'cellar'], [1, 'cellar']))?.values, ['0', '1'])
  equal(evidentStates(tableOf(['host', 'status'], ['pi', 'up'], ['pi', 'down'])), undefined)
  deepEqual(evidentStates(tableOf(['status', 'host'], ['up', 'pi'], ['down', 'pi']))?.values, ['down', 'up'])
})

test('series that ended before the range come last, have their time, and crowd out no other', () => {
  const rangeStart = 1000
  const statesWith = (endedState: (build: number) => string) => {
    const table = new Table('influxql')
    const add = (name: string, time: number, state: string) =>
      table.add({ tags: { name }, columns: ['time', 'state'], values: [[new Date(time).toISOString(), state]] })

    for (let build = 0; build < 60; build++) add(`build_${build}`, build, endedState(build))
    add('web', rangeStart, 'running')
    add('postgres', rangeStart, 'exited')
    return statesOf([table], rangeStart)
  }

  deepEqual(
    statesWith(() => 'running')
      ?.rows.slice(0, 3)
      .map(({ label, silentSince }) => [label, silentSince]),
    [
      ['postgres', undefined],
      ['web', undefined],
      ['build_12', 12],
    ],
  )
  equal(statesWith((build) => `exit code ${build}`)?.values.length, STATES_MAX)
})
