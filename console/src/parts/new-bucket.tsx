import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { parseDuration } from '../admin/durations'
import { blankNameProblem, type Plan } from '../admin/plan'
import { useDraft } from '../drafts'
import { go } from '../route'
import { createBucket, describeCreation, type BucketDefinition } from '../server/buckets'
import { EMPTY_INPUT, NameAndDuration } from './new-database'
import { StatementDialog } from './statement-form'

/** The node checks the rest of the name, which may have the form `database/policy`. */
function planBucket(name: string, duration: string): Plan {
  const problem = blankNameProblem(name)
  if (problem) return { problem }

  const parsed = parseDuration(duration)
  if ('problem' in parsed) return parsed

  const bucket: BucketDefinition = { name, retentionRules: [{ everySeconds: parsed.ms / 1000 }] }
  return { statement: describeCreation(bucket), send: () => createBucket(bucket) }
}

function NewBucketDialog({ onClose }: { onClose(): void }): JSX.Element {
  const [input, setInput] = useDraft('new bucket', EMPTY_INPUT)
  const finish = (): void => {
    setInput(EMPTY_INPUT)
    // The bucket `home/year` is a policy of the database `home`.
    go('schema', { db: input.name.split('/')[0] })
  }
  return (
    <StatementDialog
      title="New bucket"
      action="Create bucket"
      plan={planBucket(input.name, input.duration)}
      onDone={finish}
      onClose={onClose}
    >
      <p>
        A bucket is for clients of InfluxDB 2.x, such as Home Assistant. The other pages show it as a database of the
        same name. Afterwards, create a token for your client on the Tokens page.
      </p>
      <NameAndDuration value={input} onChange={setInput} />
    </StatementDialog>
  )
}

/** A button with its dialog. It opens the bucket's database on the Schema page. */
export function NewBucket(): JSX.Element {
  const [isOpen, setOpen] = useState(false)
  return (
    <>
      <button type="button" onClick={() => setOpen(true)}>
        New bucket…
      </button>
      {isOpen && <NewBucketDialog onClose={() => setOpen(false)} />}
    </>
  )
}
