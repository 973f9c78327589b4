/** What the dashboards' script offers to the page. */
export { AddDialog } from './add-dialog'
export { DashboardsPage } from './list'
