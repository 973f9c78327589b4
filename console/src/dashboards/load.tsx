/** The ways from the console's page into the dashboards, whose script is fetched when it is first needed. */
import lentModules from 'lent-modules'
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { Execution } from '../explorer/session'
import { type Loaded, useLoaded } from '../loaded'
import { Loading } from '../parts/list'
import { Problem } from '../parts/problem'
import { useAccess } from '../server/access'
import { request } from '../server/request'

type Script = typeof import('./main')

let loadedScript: Script | undefined

async function loadScript(): Promise<Script> {
  if (loadedScript) return loadedScript

  const text = await (await request('console/dashboards.js')).text()
  const module: { exports?: Script } = {}
  const require = (path: string): unknown => lentModules[path]
  const element = Object.assign(document.createElement('script'), { text, module, require })
  // The page's policy runs this text only if it is the script that was built together with the page.
  document.head.append(element)
  element.remove()

  loadedScript ??= module.exports
  if (!loadedScript) throw new Error('The node now has another version of the console. Reload this page.')
  return loadedScript
}

const useScript = (): Loaded<Script> => useLoaded('script', loadScript)

export function Dashboards({ parameters }: { parameters: Record<string, string> }): JSX.Element {
  const { value: script, error } = useScript()
  if (script) return <script.DashboardsPage parameters={parameters} />
  return error ? <Problem error={error} /> : <Loading />
}

function AddDialog(props: { execution: Execution; onClose(): void }): JSX.Element {
  const { value: script, error } = useScript()
  return script ? <script.AddDialog {...props} /> : <Problem error={error} />
}

export function AddToDashboardButton({ execution }: { execution: Execution }): JSX.Element | null {
  const [isOpen, setOpen] = useState(false)
  if (!useAccess().dashboards.write) return null

  return (
    <>
      <button type="button" onClick={(): void => setOpen(true)}>
        Add to dashboard…
      </button>
      {isOpen && <AddDialog execution={execution} onClose={(): void => setOpen(false)} />}
    </>
  )
}
