import type { JSX } from 'preact'
import { useCurrent } from '../current'
import { count, counted, distance, moment } from '../format'
import { Command, useCommandOptions } from '../parts/command'
import { type Column, List } from '../parts/list'
import { Page } from '../parts/page'
import { withCommands } from '../parts/with-commands'
import { type Client, type ClientProblem, type ClientReport, loadClients } from '../server/clients'

const POLL_INTERVAL_MS = 5000

const When = ({ time }: { time: string }): JSX.Element => (
  <time dateTime={time} title={moment(Date.parse(time))}>
    {distance(Date.parse(time))}
  </time>
)

function loginText({ user, token_id, token_description }: Client): string | undefined {
  if (user !== null) return `user ${user}`
  if (token_id === null) return undefined
  return token_description === null ? `token ${token_id} (revoked)` : `token ${token_description || token_id}`
}

function Sender({ client }: { client: Client }): JSX.Element {
  const address = client.address ?? 'Unix socket'
  const login = loginText(client)

  return (
    <>
      {client.forwarded_for === null ? address : `${client.forwarded_for} via ${address}`}
      {login && <small>{login}</small>}
      {client.agent && <small>{client.agent}</small>}
    </>
  )
}

function Target({ client: { database, policy, route } }: { client: Client }): JSX.Element {
  return (
    <>
      {database || <span class="faint">no database</span>}
      {policy && <small>retention policy {policy}</small>}
      <small>{route}</small>
    </>
  )
}

function Points({ client: { points, refused_points, refused_requests } }: { client: Client }): JSX.Element {
  return (
    <>
      {count(points)}
      {refused_points > 0 && <small>{count(refused_points)} refused</small>}
      {refused_requests > 0 && <small>{counted(refused_requests, 'refused request')}</small>}
    </>
  )
}

function ProblemText({ problem }: { problem: ClientProblem }): JSX.Element {
  const options = useCommandOptions()

  return (
    <div class="client-problem">
      <p class={problem.is_recent ? 'bad' : undefined}>
        <When time={problem.time} />: {problem.cause}
      </p>
      <p>{withCommands(problem.advice)}</p>
      {problem.command && <Command key={problem.command} text={`${problem.command} ${options}`} />}
    </div>
  )
}

function Problems({ client: { problem, earlier_problems = [], clock_warning } }: { client: Client }): JSX.Element {
  if (!problem && !clock_warning) return <span class="faint">none</span>

  const problems = problem ? [problem, ...earlier_problems] : []
  return (
    <>
      {clock_warning && (
        <div class="client-problem">
          <p class="doubtful">{clock_warning}</p>
        </div>
      )}
      {problems.map((problem) => (
        <ProblemText key={problem.cause} problem={problem} />
      ))}
    </>
  )
}

const COLUMNS: Column<Client>[] = [
  { name: 'Client', kind: 'long', cell: (client) => <Sender client={client} /> },
  { name: 'Writes to', kind: 'long', cell: (client) => <Target client={client} /> },
  { name: 'Last write', cell: ({ last_write }) => (last_write === null ? 'never' : <When time={last_write} />) },
  { name: 'Newest point', cell: ({ newest_point }) => newest_point && <When time={newest_point} /> },
  { name: 'Points', kind: 'number', cell: (client) => <Points client={client} /> },
  { name: 'Problems', kind: 'long', cell: (client) => <Problems client={client} /> },
]

const idOf = ({ address, forwarded_for, user, token_id, agent, route, database, policy }: Client): string =>
  JSON.stringify([address, forwarded_for, user, token_id, agent, route, database, policy])

function Coverage({ report: { since, is_cluster, forgotten } }: { report: ClientReport }): JSX.Element {
  return (
    <p class="note lead">
      The list has those who have written to this node since it started at {moment(Date.parse(since))}.
      {is_cluster && ' Each node of the cluster lists only its own clients.'}
      {forgotten > 0 && ` The list was full, so ${counted(forgotten, 'entry has', 'entries have')} been removed.`}
    </p>
  )
}

export function Clients(): JSX.Element {
  const loaded = useCurrent('clients', loadClients, POLL_INTERVAL_MS)

  return (
    <Page title="Clients">
      {loaded.value && <Coverage report={loaded.value} />}
      {loaded.value?.warning && <p class="verdict doubtful">Warning: {loaded.value.warning}.</p>}
      <List
        label="Clients"
        loaded={{ ...loaded, value: loaded.value?.clients }}
        id={idOf}
        empty="No client has written yet. If one should have, check its address, its port, and whether it uses http or https."
        columns={COLUMNS}
      />
    </Page>
  )
}
