/** The node's routes for dashboards. */
import { withoutDuplicates } from '../server/creation'
import { saveFile } from '../server/download'
import { json, request } from '../server/request'
import { asRecords, type Dashboard, type DashboardCell, isSame, type Variable } from './document'
import { appended } from './layout'

const PATH = 'api/v2/dashboards'
/** The most dashboards that the node lists at once. */
const PAGE_SIZE = 100

export interface ListedDashboard {
  id: string
  name: string
  description?: string
  cells: unknown[]
  canWrite: boolean
  /** Why the stored point is no dashboard. */
  damaged?: string
}

export interface ImportReport {
  dashboards: { id: string; name: string; outcome: 'created' | 'unchanged' | 'beside'; undefinedVariables: string[] }[]
  /** Those that no dashboard of the file uses. */
  variables: { name: string }[]
  leftOut: { kind: string; name: string }[]
}

type NewDashboard = Omit<Dashboard, 'id' | 'revision' | 'canWrite'>

const pathOf = (id: string): string => `${PATH}/${encodeURIComponent(id)}`

const jsonBody = (value: unknown): Blob => new Blob([JSON.stringify(value)], { type: 'application/json' })

function wholeDashboard(answer: Dashboard & { damaged?: string }): Dashboard {
  if (answer.damaged) throw new Error(`This dashboard is damaged: ${answer.damaged}`)

  const variables = asRecords(answer.variables).filter(({ name }) => typeof name === 'string')
  return { ...answer, charts: asRecords(answer.charts), variables: variables as unknown as Variable[] }
}

export async function listDashboards(signal?: AbortSignal): Promise<ListedDashboard[]> {
  const all: ListedDashboard[] = []
  for (;;) {
    const parameters = { limit: String(PAGE_SIZE), offset: String(all.length) }
    const { dashboards } = await json<{ dashboards: ListedDashboard[] }>(PATH, { parameters, signal })
    all.push(...dashboards)
    if (dashboards.length < PAGE_SIZE) return all.sort((a, b) => a.name.localeCompare(b.name))
  }
}

export const loadDashboard = async (id: string, signal?: AbortSignal): Promise<Dashboard> =>
  wholeDashboard(await json(pathOf(id), { signal }))

async function postDashboard({ name, description, charts, variables, opensWith }: NewDashboard): Promise<Dashboard> {
  const body = jsonBody({ name, description, charts, variables, opensWith })
  return wholeDashboard(await json(PATH, { method: 'POST', body }))
}

async function findEqualDashboard(wanted: NewDashboard): Promise<Dashboard | undefined> {
  const namesakes = (await listDashboards()).filter(({ name, damaged }) => name === wanted.name && !damaged)
  const loaded = await Promise.all(namesakes.map(({ id }) => loadDashboard(id)))
  return loaded.find(({ charts, variables }) => isSame([charts, variables], [wanted.charts, wanted.variables]))
}

export const createDashboard: (dashboard: NewDashboard) => Promise<Dashboard> = withoutDuplicates(
  postDashboard,
  findEqualDashboard,
)

/** Fails with status 409 if the node has another revision. */
export async function replaceDashboard({
  id,
  revision,
  name,
  description,
  charts,
  variables,
  opensWith,
}: Dashboard): Promise<Dashboard> {
  const body = jsonBody({ revision, name, description, charts, variables, opensWith })
  return wholeDashboard(await json(pathOf(id), { method: 'PUT', body }))
}

/** Adds a cell to a dashboard that is not open. */
export const appendCell: (addition: { id: string; cell: DashboardCell }) => Promise<Dashboard> = withoutDuplicates(
  async ({ id, cell }) => {
    const dashboard = await loadDashboard(id)
    return replaceDashboard({ ...dashboard, charts: appended(dashboard.charts, cell) })
  },
  async ({ id, cell }) => {
    const dashboard = await loadDashboard(id)
    const isEqual = ({ kind, name, queries }: DashboardCell): boolean =>
      isSame([kind, name, queries], [cell.kind, cell.name, cell.queries])
    return dashboard.charts.some(isEqual) ? dashboard : undefined
  },
)

export const deleteDashboard = (id: string): Promise<Response> => request(pathOf(id), { method: 'DELETE' })

export const importDashboards = (file: Blob): Promise<ImportReport> =>
  json(`${PATH}/import`, { method: 'POST', body: file })

/** Saves the dashboard as a template, which `Import…` and `influx apply` read back. */
export async function downloadTemplate({ id, name }: Pick<Dashboard, 'id' | 'name'>): Promise<void> {
  const response = await request(`${pathOf(id)}/template`)
  saveFile(await response.blob(), `${name}.json`)
}
