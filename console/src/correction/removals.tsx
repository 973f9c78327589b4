/** The removals that the user has made in this tab, each with its outcome and its undo. */
import type { JSX } from 'preact'
import { draftOf } from '../drafts'
import { counted } from '../format'
import { ask } from '../parts/change'
import { Problem } from '../parts/problem'
import { useShared } from '../shared'
import { zone } from '../time/zone'
import { bucketText, type ChartTable } from './listing'
import { removalLead } from './outcomes'
import { type Reading, readingText } from './readings'
import { Removal } from './removal'

const removals = draftOf<Removal[]>('removals')

/** The step runs after the dialog has closed, so that closing it cannot hide the outcome. */
function confirm(action: string, lead: string, readings: Reading[]): Promise<boolean> {
  const statement = readings.map((reading) => readingText(reading, zone.value)).join('\n')
  return ask({ action: `${action} ${counted(readings.length, 'reading')}`, lead, statement, run: async () => {} })
}

/** Shows what would be removed, and starts the removal if the user agrees. Returns whether it has started. */
export async function askToRemove(table: ChartTable, readings: Reading[], onChange: () => void): Promise<boolean> {
  if (!(await confirm('Remove', removalLead(table, readings, bucketText(table.bucket)), readings))) return false

  const removal = new Removal(table.bucket, table.measurement, readings, onChange)
  void removal.remove()
  removals.value = [...(removals.value ?? []), removal]
  return true
}

async function askToUndo(removal: Removal): Promise<void> {
  const lead = `This writes the following back to the database ${bucketText(removal.bucket)}:`
  if (await confirm('Restore', lead, removal.restorable)) await removal.undo()
}

function RemovalNotice({ removal }: { removal: Removal }): JSX.Element {
  const { text, error, isRunning, canRepeat } = useShared(removal.state)
  const canUndo = !isRunning && removal.restorable.length > 0
  const dismiss = (): void => {
    removals.value = removals.value?.filter((other) => other !== removal)
  }
  return (
    <section class="removal" aria-label="Removal">
      <p role="status">{text}</p>
      <Problem error={error} />
      <div class="tools">
        {canUndo && <span class="note">You can undo this until you dismiss it, reload the page or sign out.</span>}
        <div class="tools actions">
          {canRepeat && (
            <button type="button" onClick={(): void => void removal.remove()}>
              Try again
            </button>
          )}
          {canUndo && (
            <button type="button" onClick={(): void => void askToUndo(removal)}>
              Undo
            </button>
          )}
          <button type="button" disabled={isRunning} onClick={dismiss}>
            Dismiss
          </button>
        </div>
      </div>
    </section>
  )
}

export function Removals(): JSX.Element {
  return (
    <>
      {useShared(removals)?.map((removal) => (
        <RemovalNotice key={removal} removal={removal} />
      ))}
    </>
  )
}
