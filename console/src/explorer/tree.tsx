import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { useDraft } from '../drafts'
import { count } from '../format'
import { languageOf } from '../language'
import { typingRests, useLast, useLoaded } from '../loaded'
import { Problem } from '../parts/problem'
import { Builder } from './builder'
import { SCHEMA_POLL_MS, type Source, searchSources } from './lookup'
import { timeRange } from './query-spec'
import { activeSelection, readSelection } from './selection'
import type { QuerySession, QueryState } from './session'

interface Props {
  database: string
  session: Pick<QuerySession, 'explore' | 'select'>
  state: Pick<QueryState, 'draft' | 'opening' | 'execution' | 'changeCount'>
  /** The names of the variables that can stand for the value of a tag. */
  variables?: string[]
}

const sourceKey = ({ measurement, policy }: Source): string => JSON.stringify([measurement, policy])

/** The measurements of a database. The selected one unfolds into its fields and tags. */
export function SchemaTree({
  database,
  session,
  variables,
  state: { draft, opening, execution, changeCount },
}: Props): JSX.Element {
  const [search, setSearch] = useDraft('measurement search', '')
  const [foldedKey, setFoldedKey] = useState<string>()
  // On a narrow screen the tree is above the results, so it makes way for them until the user asks for it.
  const [isWanted, setWanted] = useState(false)
  const isShown = isWanted || !execution
  const loaded = useLast(
    useLoaded(
      JSON.stringify([database, search, changeCount]),
      async (signal) => {
        if (search) await typingRests()
        return searchSources(database, search, signal)
      },
      SCHEMA_POLL_MS,
    ),
  )
  const found = loaded.value?.sources.filter((source) => source.database === database) ?? []
  const selection = readSelection(draft)
  const policy = draft.rp === loaded.value?.defaultPolicy ? '' : (draft.rp ?? '')
  const selected = selection && { database, policy, measurement: selection.measurement }
  const selectedKey = selected && sourceKey(selected)
  const sources = selected && !found.some((source) => sourceKey(source) === selectedKey) ? [selected, ...found] : found
  const click = (source: Source): void => {
    const isCurrent = sourceKey(source) === selectedKey && activeSelection(draft) && draft.q && !opening
    setFoldedKey(isCurrent && foldedKey !== selectedKey ? selectedKey : undefined)
    if (isCurrent) return

    setWanted(false)
    void session.explore(source)
  }
  return (
    <section class={isShown ? 'tree' : 'tree folded'} aria-label="Measurements">
      {execution && (
        <button type="button" class="fold" aria-expanded={isShown} onClick={(): void => setWanted(!isWanted)}>
          {isShown ? 'Hide' : 'Show'} measurements and fields
        </button>
      )}
      <input
        type="search"
        aria-label="Find a measurement"
        placeholder="Find a measurement"
        value={search}
        onInput={(event): void => setSearch(event.currentTarget.value)}
      />
      <Problem error={loaded.error} />
      <ul>
        {sources.map((source) => {
          const key = sourceKey(source)
          const isOpen = key === selectedKey && key !== foldedKey
          return (
            <li key={key}>
              <button
                type="button"
                class="branch"
                aria-expanded={isOpen}
                aria-current={key === selectedKey ? 'true' : undefined}
                aria-busy={opening && sourceKey(opening) === key}
                onClick={(): void => click(source)}
              >
                <span>{source.measurement}</span> {source.policy && <small>{source.policy}</small>}
              </button>
              {isOpen && selection && (
                <Builder
                  source={source}
                  selection={selection}
                  variables={variables}
                  editedText={activeSelection(draft) ? undefined : draft.q}
                  changeCount={changeCount}
                  language={languageOf(draft)}
                  range={timeRange(draft)}
                  onChange={(next): void => void session.select(next)}
                />
              )}
            </li>
          )
        })}
      </ul>
      {!loaded.isLoading && loaded.value?.sources.length === 0 && (
        <p class="note">{search ? 'No measurement matches.' : 'This database has no measurements yet.'}</p>
      )}
      {loaded.value?.isCut && (
        <p class="note">Only {count(found.length)} measurements are shown. Search to find others.</p>
      )}
    </section>
  )
}
