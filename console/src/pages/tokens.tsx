import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { distance, moment } from '../format'
import { useLoaded } from '../loaded'
import { ask } from '../parts/change'
import { List } from '../parts/list'
import { NewTokenDialog } from '../parts/new-token'
import { Page } from '../parts/page'
import { link } from '../route'
import { useSession } from '../server/access'
import { loadBucketNames } from '../server/buckets'
import { type ClientReport, loadClients } from '../server/clients'
import { describePermission, describeRevocation, loadTokens, revokeToken, type Token } from '../server/tokens'

const POLL_INTERVAL_MS = 10_000

const recordedSince = (report: ClientReport): number => Date.parse(report.tokens_since ?? report.since)

function lastUseText({ id, createdAt }: Token, report: ClientReport | undefined): string {
  if (!report) return 'unknown'

  const use = report.tokens.find((token) => token.id === id)
  const since = Math.max(recordedSince(report), Date.parse(createdAt))
  const text = use ? distance(Date.parse(use.last_use)) : `not since ${moment(since)}`
  return report.is_cluster ? `${text} on this node` : text
}

function TokenStatus({ token, report }: { token: Token; report: ClientReport | undefined }): JSX.Element {
  const isHeldBack = token.status === 'active' && report?.held_back_tokens?.includes(token.id)
  if (!isHeldBack) return <span>{token.status}</span>

  return (
    <>
      <span class="bad">held back</span>
      <small>{token.user} lacks some of its rights</small>
    </>
  )
}

function confirmRevocation({ id, description, user }: Token): Promise<boolean> {
  const name = description ? `“${description}”` : 'without a description'
  return ask({
    action: 'Revoke token',
    lead: `The token ${name} of ${user} will be refused, and tasks and alerts that run with it will fail. This cannot be undone.`,
    statement: describeRevocation(id),
    run: () => revokeToken(id),
  })
}

export function Tokens(): JSX.Element {
  const isOpen = useSession().session?.authentication === false
  const loaded = useLoaded('tokens', loadTokens, POLL_INTERVAL_MS)
  const buckets = useLoaded('buckets', loadBucketNames, POLL_INTERVAL_MS).value ?? []
  const uses = useLoaded('clients', loadClients, POLL_INTERVAL_MS).value
  const [isCreating, setCreating] = useState(false)
  const close = (): void => {
    setCreating(false)
    loaded.again()
  }
  const revoke = async (token: Token): Promise<void> => {
    if (await confirmRevocation(token)) loaded.again()
  }
  const revokeButton = (token: Token): JSX.Element => (
    <button type="button" aria-label={`Revoke token ${token.description || token.id}`} onClick={() => revoke(token)}>
      Revoke…
    </button>
  )
  const create = (
    <button type="button" onClick={() => setCreating(true)}>
      New token…
    </button>
  )
  return (
    <Page title="Tokens" tools={create}>
      {isOpen && (
        <p class="verdict doubtful">
          Authentication is off, so the node does not check tokens yet, and a client may send any text as its token. The{' '}
          <a href={link('overview')}>Overview</a> shows how to turn it on.
        </p>
      )}
      <List
        label="Tokens"
        loaded={loaded}
        id={({ id }) => id}
        empty="No tokens yet."
        columns={[
          {
            name: 'Description',
            kind: 'long',
            cell: ({ description, id }) => [description, <small key="id">{id}</small>],
          },
          { name: 'User', cell: ({ user }) => user },
          { name: 'Status', cell: (token) => <TokenStatus token={token} report={uses} /> },
          { name: 'Created', cell: ({ createdAt }) => moment(Date.parse(createdAt)) },
          { name: 'Last use', cell: (token) => lastUseText(token, uses) },
          {
            name: 'Rights',
            kind: 'long',
            cell: ({ permissions }) =>
              permissions.map((permission) => describePermission(permission, buckets)).join(', '),
          },
          { name: '', kind: 'action', cell: revokeButton },
        ]}
      />
      {uses && Boolean(loaded.value?.length) && (
        <p class="note">
          This node has recorded the last uses since {moment(recordedSince(uses))}.
          {uses.is_cluster && ' It does not know of those on the other nodes of the cluster.'}
        </p>
      )}
      {isCreating && <NewTokenDialog onClose={close} />}
    </Page>
  )
}
