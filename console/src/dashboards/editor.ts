/** An open dashboard with the user's edits. Each edit is saved at once, and is kept on the page until that succeeds. */
import { draftOf } from '../drafts'
import { hasStatus } from '../server/request'
import { Shared } from '../shared'
import type { Dashboard } from './document'
import { createDashboard, loadDashboard, replaceDashboard } from './store'

export interface EditorState {
  dashboard?: Dashboard
  loadError?: Error
  /** Whether the node has yet to accept an edit. */
  hasEdits: boolean
  saveError?: Error
  /** Why the edits could not be saved as a copy. */
  copyError?: Error
}

export class DashboardEditor {
  readonly state = new Shared<EditorState>({ hasEdits: false })
  /** The stored revision on which the edits are based. */
  private revision = ''
  private isSaving = false

  constructor(private readonly id: string) {
    // The browser asks before a reload loses an edit, unless signing out has discarded it already.
    const ask = (event: Event): void => {
      if (editorDraft(id).value === this) event.preventDefault()
    }
    this.state.listen(() => {
      if (this.state.value.hasEdits) addEventListener('beforeunload', ask)
      else removeEventListener('beforeunload', ask)
    })
  }

  private update(change: Partial<EditorState>): void {
    this.state.value = { ...this.state.value, ...change }
  }

  /** Shows the stored dashboard, unless that would lose an edit. */
  async load(): Promise<void> {
    const before = this.state.value
    if (before.hasEdits) return

    try {
      const dashboard = await loadDashboard(this.id)
      if (this.state.value !== before) return

      this.revision = dashboard.revision
      this.state.value = { dashboard, hasEdits: false }
    } catch (error) {
      if (this.state.value === before) this.state.value = { loadError: error as Error, hasEdits: false }
    }
  }

  edit(change: Partial<Pick<Dashboard, 'name' | 'charts' | 'variables' | 'opensWith'>>): void {
    const { dashboard } = this.state.value
    if (!dashboard) return

    this.update({ dashboard: { ...dashboard, ...change }, hasEdits: true })
    void this.save()
  }

  /** Sends one request at a time, because each needs the revision that the one before it has made. */
  async save(): Promise<void> {
    const { dashboard, hasEdits } = this.state.value
    if (!dashboard || !hasEdits || this.isSaving) return

    this.isSaving = true
    try {
      this.revision = (await replaceDashboard({ ...dashboard, revision: this.revision })).revision
      this.update({ hasEdits: this.state.value.dashboard !== dashboard, saveError: undefined })
    } catch (error) {
      return this.update({ saveError: error as Error })
    } finally {
      this.isSaving = false
    }

    await this.save()
  }

  discardEdits(): Promise<void> {
    this.state.value = { hasEdits: false }
    return this.load()
  }

  /** Stores the edited dashboard as a new one, and returns its id. */
  async saveAsCopy(): Promise<string | undefined> {
    const { dashboard } = this.state.value
    if (!dashboard) return undefined

    try {
      const copy = await createDashboard({ ...dashboard, name: `${dashboard.name} (copy)` })
      this.state.value = { hasEdits: false }
      return copy.id
    } catch (error) {
      this.update({ copyError: error as Error })
      return undefined
    }
  }
}

/** Keeps the editor of a dashboard during a visit to another page. */
export const editorDraft = (id: string): Shared<DashboardEditor | undefined> =>
  draftOf<DashboardEditor>(`dashboard ${id}`, ({ state: { value } }) =>
    value.hasEdits ? `The dashboard “${value.dashboard?.name}”` : undefined,
  )

/** Whether somebody else has changed or deleted the dashboard, so that saving again cannot succeed. */
export const isOvertaken = (error: Error): boolean => hasStatus(error, 409) || hasStatus(error, 404)
