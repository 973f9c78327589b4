import { useEffect, useState } from 'preact/hooks'
import { useLoaded } from '../loaded'
import { databases, policies } from '../server/schema'
import { Shared, useShared } from '../shared'

/** The database that was chosen last, on any page. */
const latest = new Shared('')

/** How often an empty node is asked whether it has a database now, in milliseconds. */
const EMPTY_MS = 2000

/** The database of a page: the one in its address, or the latest, or the first. */
export function useDatabase(given: string | undefined) {
  const remembered = useShared(latest)
  const [isEmpty, setEmpty] = useState(false)
  const list = useLoaded('databases', databases, isEmpty ? EMPTY_MS : undefined)
  useEffect(() => setEmpty(list.value?.length === 0), [list.value])
  const all = list.value ?? []
  const database = given || (all.includes(remembered) ? remembered : (all.find((name) => name !== '_internal') ?? ''))
  useEffect(() => {
    if (database) latest.value = database
  }, [database])
  return { database, databases: list }
}

interface DatabaseProps {
  database: string
  all: string[]
  onChange(database: string): void
}

export function DatabaseSelect({ database, all, onChange }: DatabaseProps) {
  const shown = all.includes(database) ? all : [database, ...all]
  if (!database) return null
  return (
    <label class="choose">
      <span>Database</span>
      <select value={database} onChange={(event) => onChange(event.currentTarget.value)}>
        {shown.map((name) => (
          <option key={name} value={name}>
            {name}
          </option>
        ))}
      </select>
    </label>
  )
}

interface PolicyProps {
  database: string
  policy: string
  onChange(policy: string): void
}

export function PolicySelect({ database, policy, onChange }: PolicyProps) {
  const { value = [] } = useLoaded(`policies of ${database}`, async (signal) =>
    database ? policies(database, signal) : [],
  )
  if (!database) return null
  return (
    <label class="choose">
      <span>Retention policy</span>
      <select value={policy} onChange={(event) => onChange(event.currentTarget.value)}>
        <option value="">default</option>
        {[...new Set([...value.map(({ name }) => name), policy])].filter(Boolean).map((name) => (
          <option key={name} value={name}>
            {name}
          </option>
        ))}
      </select>
    </label>
  )
}
