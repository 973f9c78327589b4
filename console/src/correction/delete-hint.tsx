import type { JSX } from 'preact'
import { Command } from '../parts/command'
import type { Run } from '../result/run'
import { useSession } from '../server/access'
import { clientUrl } from '../server/request'
import { useShared } from '../shared'
import { correctCommand, refusedDelete } from './command'

/** Names the command that deletes by value, if the node has refused to. */
export function DeleteHint({ run }: { run: Run }): JSX.Element | null {
  const { admin, user } = useSession().session ?? {}
  const errors = useShared(run.progress).results.map(({ error }) => error)
  const statement = run.isConfirmed && refusedDelete(run.text, errors)
  if (!statement) return null

  const options = { url: clientUrl(), user: admin ? user : null, db: run.target.database }
  return (
    <div class="below">
      <p>An administrator can delete by value with the following command. It only shows what would change:</p>
      <Command text={correctCommand(statement, options)} />
      <p class="note">
        Add <code>--apply FILE</code> to make the change. The command ignores mappings, so it needs the bucket’s own
        names. It covers all retention policies, unless the statement names one.
      </p>
    </div>
  )
}
