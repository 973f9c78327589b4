/** The page that lists the dashboards, and imports them from files. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { count } from '../format'
import { useLoaded } from '../loaded'
import { Command } from '../parts/command'
import { type Column, List } from '../parts/list'
import { Page } from '../parts/page'
import { Problem } from '../parts/problem'
import { link } from '../route'
import { useAccess } from '../server/access'
import { dashboardLink } from './address'
import { DeleteDialog, NewDashboardDialog } from './dialogs'
import { DashboardPage } from './page'
import { type ImportReport, importDashboards, type ListedDashboard, listDashboards } from './store'

const OUTCOMES = {
  created: 'was imported.',
  unchanged: 'was already there.',
  beside: 'was added beside a different dashboard of the same name.',
}

const quoted = (names: string[]): string => names.map((name) => `“${name}”`).join(', ')

function ImportOutcome({ report: { dashboards, variables, leftOut } }: { report: ImportReport }): JSX.Element {
  const hasAlerts = leftOut.some(({ kind }) => /^(Check|Notification)/i.test(kind))
  const canBeApplied = leftOut.some(({ kind }) => /^(Bucket|Task)$/i.test(kind))

  return (
    <div class="verdict" role="status">
      {dashboards.map(({ id, name, outcome, undefinedVariables }) => (
        <p key={id}>
          “{name}” {OUTCOMES[outcome]}
          {undefinedVariables.length > 0 && (
            <span class="doubtful">
              {' '}
              It uses variables that are not defined: {quoted(undefinedVariables)}. Import the file that defines them,
              then import this one again, and delete the older dashboard.
            </span>
          )}
        </p>
      ))}
      {variables.length > 0 && (
        <p>Variables that are stored for later dashboards: {quoted(variables.map(({ name }) => name))}.</p>
      )}
      {leftOut.length > 0 && <p>Left out: {leftOut.map(({ kind, name }) => `${kind} “${name}”`).join(', ')}.</p>}
      {hasAlerts && (
        <p class="doubtful">
          The file’s checks and notifications do not run here. Create <a href={link('alerts')}>alerts</a> for them.
        </p>
      )}
      {canBeApplied && (
        <>
          <p>This command also creates the file’s databases and tasks:</p>
          <Command text="hyperbytedb influx apply -f FILE" />
        </>
      )}
    </div>
  )
}

function Name({ dashboard: { id, name, description, damaged } }: { dashboard: ListedDashboard }): JSX.Element {
  return (
    <>
      {damaged ? name : <a href={dashboardLink(id)}>{name}</a>}
      {damaged ? <small class="bad">Damaged: {damaged}</small> : description && <small>{description}</small>}
    </>
  )
}

function DashboardList(): JSX.Element {
  const loaded = useLoaded('dashboards', listDashboards)
  const canCreate = useAccess().dashboards.write
  const [imported, setImported] = useState<{ report?: ImportReport; error?: Error }>({})
  const [isCreating, setCreating] = useState(false)
  const [doomed, setDoomed] = useState<ListedDashboard>()

  const importFile = async (input: HTMLInputElement): Promise<void> => {
    const file = input.files?.[0]
    if (!file) return

    setImported(
      await importDashboards(file).then(
        (report) => ({ report }),
        (error: Error) => ({ error }),
      ),
    )
    input.value = ''
    loaded.again()
  }
  const importButton = (
    <label class="button">
      Import a file…
      <input
        type="file"
        class="hidden"
        accept=".json,.yml,.yaml"
        onChange={(event) => importFile(event.currentTarget)}
      />
    </label>
  )

  const deleteButton = (dashboard: ListedDashboard): JSX.Element => (
    <button type="button" aria-label={`Delete ${dashboard.name}`} onClick={() => setDoomed(dashboard)}>
      Delete…
    </button>
  )
  const columns: Column<ListedDashboard>[] = [
    { name: 'Name', cell: (dashboard) => <Name dashboard={dashboard} /> },
    { name: 'Cells', kind: 'number', cell: ({ cells }) => count(cells.length) },
    { name: '', kind: 'action', cell: (dashboard) => dashboard.canWrite && deleteButton(dashboard) },
  ]
  const advice = ' Click “New dashboard…”, or import a template of InfluxDB.'
  const tools = (
    <>
      <button type="button" onClick={() => setCreating(true)}>
        New dashboard…
      </button>
      {importButton}
    </>
  )

  return (
    <Page title="Dashboards" tools={canCreate && tools}>
      <Problem error={imported.error} />
      {imported.report && <ImportOutcome report={imported.report} />}
      <List
        label="Dashboards"
        loaded={loaded}
        id={({ id }) => id}
        columns={columns}
        empty={<span class="hint">No dashboards yet.{canCreate && advice}</span>}
      />
      {isCreating && <NewDashboardDialog onClose={() => setCreating(false)} />}
      {doomed && (
        <DeleteDialog
          dashboard={doomed}
          onDeleted={() => {
            setDoomed(undefined)
            loaded.again()
          }}
          onClose={() => setDoomed(undefined)}
        />
      )}
    </Page>
  )
}

export function DashboardsPage({ parameters }: { parameters: Record<string, string> }): JSX.Element {
  const { id } = parameters
  return id ? <DashboardPage key={id} id={id} parameters={parameters} /> : <DashboardList />
}
