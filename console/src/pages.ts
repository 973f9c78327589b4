import type { FunctionComponent } from 'preact'
import { Cardinality } from './pages/cardinality'
import { Cluster } from './pages/cluster'
import { ContinuousQueries } from './pages/continuous'
import { Iceberg } from './pages/iceberg'
import { Licences } from './pages/licences'
import { Query } from './pages/query'
import { Running } from './pages/running'
import { Schema } from './pages/schema'
import { Statements } from './pages/statements'
import { Storage } from './pages/storage'
import { Subscriptions } from './pages/subscriptions'
import { Write } from './pages/write'

type Component = FunctionComponent<{ parameters: Record<string, string> }>

/** The pages of the menu, each with its name in the address. */
export const PAGES: { group: string; pages: [string, string, Component][] }[] = [
  {
    group: 'Data',
    pages: [
      ['query', 'Query', Query],
      ['schema', 'Schema', Schema],
      ['cardinality', 'Cardinality', Cardinality],
      ['write', 'Write', Write],
    ],
  },
  {
    group: 'Activity',
    pages: [
      ['statements', 'Statements', Statements],
      ['running', 'Running', Running],
      ['continuous', 'Continuous queries', ContinuousQueries],
      ['subscriptions', 'Subscriptions', Subscriptions],
    ],
  },
  {
    group: 'Node',
    pages: [
      ['cluster', 'Cluster', Cluster],
      ['storage', 'Storage', Storage],
      ['iceberg', 'Iceberg', Iceberg],
    ],
  },
]

const ALL = [...PAGES.flatMap(({ pages }) => pages), ['licences', 'Licences', Licences] as const]

/** The page with this name in the address; the first one if there is none. */
export const pageOf = (name: string) => ALL.find(([id]) => id === name) ?? ALL[0]!
