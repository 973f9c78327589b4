import { useLayoutEffect } from 'preact/hooks'
import { STATE_BUCKET } from '../alerts/script'
import { useLoaded } from '../loaded'
import { isSystemDatabase, useAccess } from '../server/access'
import { loadPolicies } from '../server/policies'
import { Shared, useShared } from '../shared'

/** The database that was chosen last, on any page. */
const latest = new Shared('')

/**
 * The database of a page: the one in its address, or the latest, or the first. `databases` are those on which the user
 * has the privilege.
 */
export function useDatabase(given: string | undefined, privilege: 'read' | 'write' = 'read') {
  const remembered = useShared(latest)
  const databases = useAccess().databases.flatMap((access) => (access[privilege] ? [access.name] : []))
  const candidates = databases.filter((name) => !isSystemDatabase(name))
  // The state of alerts sorts first, but is rarely what somebody looks for.
  const first = candidates.find((name) => name !== STATE_BUCKET) ?? candidates[0] ?? ''
  const database = given || (databases.includes(remembered) ? remembered : first)
  // An ordinary effect waits for the next frame, and never runs if the user has left the page by then.
  useLayoutEffect(() => {
    if (database) latest.value = database
  }, [database])
  return { database, databases }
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
    database ? loadPolicies(database, signal) : [],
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
