/** One query of a cell, in the Query page's builder and editor. */
import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { firstQuery, type Source } from '../../explorer/lookup'
import type { QuerySpec } from '../../explorer/query-spec'
import { activeSelection, type Selection, withSelection } from '../../explorer/selection'
import { withChange, withoutSelection } from '../../explorer/session'
import { StatementEditor } from '../../explorer/statement-editor'
import { SchemaTree } from '../../explorer/tree'
import { languageOf } from '../../language'
import { LanguageSelect } from '../../parts/language'
import { Problem } from '../../parts/problem'
import { DatabaseSelect, PolicySelect, useDatabase } from '../../parts/target'
import { DASHBOARDS_DATABASE } from '../../server/access'

interface Props {
  spec: QuerySpec
  /** The names of the variables that the builder offers. */
  variables: string[]
  /** Whether a click on a measurement prefers a field of texts or booleans. */
  wantsStates: boolean
  /** Receives the query for a measurement that was clicked. */
  onStart(spec: QuerySpec): void
  /** `isComplete` is false while the user types. */
  onChange(spec: QuerySpec, isComplete: boolean): void
}

export function QueryFields({ spec: stored, variables, wantsStates, onStart, onChange }: Props): JSX.Element {
  const { database, databases } = useDatabase(stored.db)
  const [lookup, setLookup] = useState<{ opening?: Source; error?: Error }>({})
  const pending = useRef(new AbortController())
  useEffect(() => () => pending.current.abort(), [])

  const spec = { ...stored, db: database }
  const language = languageOf(spec)

  // A slow lookup of a measurement must not overwrite newer input.
  const change = (next: QuerySpec, isComplete = true): void => {
    pending.current.abort()
    setLookup({})
    onChange(next, isComplete)
  }
  const select = async (selection: Selection): Promise<void> => change(withSelection(spec, selection))
  const explore = async (source: Source): Promise<void> => {
    pending.current.abort()
    pending.current = new AbortController()
    const { signal } = pending.current
    setLookup({ opening: source })

    try {
      const first = await firstQuery({ ...source, wantsStates }, spec, signal)
      if (signal.aborted) return

      setLookup({})
      onStart(first)
    } catch (error) {
      if (!signal.aborted) setLookup({ error: error as Error })
    }
  }

  return (
    <div class={database ? 'explorer' : 'explorer without-tree'}>
      {database && (
        <SchemaTree
          database={database}
          session={{ explore, select }}
          state={{ draft: spec, opening: lookup.opening, changeCount: 0 }}
          variables={variables}
        />
      )}
      <div>
        <div class="tools settings">
          <DatabaseSelect
            database={database}
            all={databases.filter((name) => name !== DASHBOARDS_DATABASE)}
            onChange={(db) => change({ ...withoutSelection(spec), db, rp: undefined })}
          />
          {(language === 'influxql' || activeSelection(spec)) && (
            <PolicySelect
              database={database}
              policy={spec.rp ?? ''}
              onChange={(rp) => change(withChange(spec, { rp }))}
            />
          )}
          <LanguageSelect language={language} onChange={(lang) => change(withChange(spec, { lang }))} />
        </div>
        <div class="ask">
          <StatementEditor
            spec={spec}
            database={database}
            onChange={(q) => change({ ...spec, q }, false)}
            onRun={() => change(stored)}
          />
          <div class="tools">
            <button type="button" title="Ctrl+Enter or ⌘+Enter" onClick={() => change(stored)}>
              Run
            </button>
          </div>
        </div>
        <Problem error={lookup.error} />
      </div>
    </div>
  )
}
