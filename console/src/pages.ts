import type { FunctionComponent } from 'preact'
import type { Requirement } from './admin/requirements'
import { DashboardsPage } from './dashboards/list'
import { Alerts } from './pages/alerts'
import { Cardinality } from './pages/cardinality'
import { Clients } from './pages/clients'
import { Cluster } from './pages/cluster'
import { ContinuousQueries } from './pages/continuous'
import { Iceberg } from './pages/iceberg'
import { Licences } from './pages/licences'
import { Overview } from './pages/overview'
import { Query } from './pages/query'
import { Running } from './pages/running'
import { Schema } from './pages/schema'
import { Statements } from './pages/statements'
import { Storage } from './pages/storage'
import { Streams } from './pages/streams'
import { Subscriptions } from './pages/subscriptions'
import { Tasks } from './pages/tasks'
import { Tokens } from './pages/tokens'
import { Users } from './pages/users'
import { Write } from './pages/write'

type Component = FunctionComponent<{ parameters: Record<string, string> }>

/** The pages of the menu, each with its name in the address and the privileges it requires. */
export const PAGES: { group: string; pages: [string, string, Component, Requirement][] }[] = [
  { group: '', pages: [['overview', 'Overview', Overview, 'user']] },
  {
    group: 'Data',
    pages: [
      ['query', 'Query', Query, 'read'],
      ['dashboards', 'Dashboards', DashboardsPage, 'dashboards'],
      ['alerts', 'Alerts', Alerts, 'tasks'],
      ['schema', 'Schema', Schema, 'read'],
      ['cardinality', 'Cardinality', Cardinality, 'admin'],
      ['write', 'Write', Write, 'write'],
    ],
  },
  {
    group: 'Activity',
    pages: [
      ['clients', 'Clients', Clients, 'admin'],
      ['statements', 'Statements', Statements, 'admin'],
      ['running', 'Running', Running, 'read'],
      ['continuous', 'Continuous queries', ContinuousQueries, 'read'],
      ['tasks', 'Tasks', Tasks, 'admin'],
      ['subscriptions', 'Subscriptions', Subscriptions, 'admin'],
      ['streams', 'Streams', Streams, 'admin'],
    ],
  },
  {
    group: 'Node',
    pages: [
      ['users', 'Users', Users, 'admin'],
      ['tokens', 'Tokens', Tokens, 'admin'],
      ['cluster', 'Cluster', Cluster, 'admin'],
      ['storage', 'Storage', Storage, 'admin'],
      ['iceberg', 'Iceberg', Iceberg, 'admin'],
    ],
  },
]

const ALL = [...PAGES.flatMap(({ pages }) => pages), ['licences', 'Licences', Licences, 'none'] as const]

/** The page with this name in the address; the first one if there is none. */
export const pageOf = (name: string) => ALL.find(([id]) => id === name) ?? ALL[0]!
