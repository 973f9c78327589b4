import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { distance, moment } from '../format'
import { useLoaded } from '../loaded'
import { askFirst } from '../parts/change'
import { List } from '../parts/list'
import { NewTokenDialog } from '../parts/new-token'
import { Page } from '../parts/page'
import { link } from '../route'
import { useSession } from '../server/access'
import { loadBucketNames } from '../server/buckets'
import { type ClientReport, loadClients } from '../server/clients'
import { describePermission, describeRevocation, loadTokens, revokeToken, type Token } from '../server/tokens'

const POLL_INTERVAL_MS = 10_000

function lastUseText(id: string, report: ClientReport | undefined): string {
  if (!report) return 'unknown'

  const use = report.tokens.find((token) => token.id === id)
  return use ? distance(Date.parse(use.last_use)) : `not since ${moment(Date.parse(report.since))}`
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
  const revoke = async ({ id }: Token): Promise<void> => {
    if (await askFirst('Revoke token', describeRevocation(id), () => revokeToken(id))) loaded.again()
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
          { name: 'Status', cell: ({ status }) => status },
          { name: 'Last use', cell: ({ id }) => lastUseText(id, uses) },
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
          This node knows the last uses since it started at {moment(Date.parse(uses.since))}.
          {uses.is_cluster && ' It does not know of those on the other nodes of the cluster.'}
        </p>
      )}
      {isCreating && <NewTokenDialog onClose={close} />}
    </Page>
  )
}
