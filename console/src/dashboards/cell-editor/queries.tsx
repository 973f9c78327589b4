/** The queries of a cell, of which one is open. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { suggestedGeometry } from '../../chart/suggestion'
import type { QuerySpec } from '../../explorer/query-spec'
import { type Range, rangeText } from '../../influxql/range'
import { languageOf } from '../../language'
import { SelectField, TextField } from '../../parts/form-fields'
import type { DashboardCell } from '../document'
import { type CellModel, isChart, isSingleValue, readCell, showsRanking } from '../model'
import { specOf, withoutEntry, withQuery, withSpec } from './edits'
import { QueryFields } from './query-fields'
import { startingSpec } from './starting-query'

interface Props {
  cell: CellModel
  variables: string[]
  range: Range
  /** `isComplete` says whether the preview should run the queries. */
  edit(change: (cell: DashboardCell) => DashboardCell, isComplete: boolean): void
}

const geometryFor = (spec: QuerySpec): string => suggestedGeometry(spec.q ?? '', languageOf(spec))

/** A chart that has the geometry which was suggested for its only query goes on following the suggestion. */
function withSpecAndGeometry(cell: DashboardCell, index: number, spec: QuerySpec): DashboardCell {
  const { kind, geometry, isStacked, queries } = readCell(cell)
  const before = queries.length === 1 && queries[0] ? geometryFor(specOf(queries[0])) : undefined
  const isFollowing = kind === 'Xy' && !isStacked && geometry === before && geometryFor(spec) !== before

  return withSpec(isFollowing ? { ...cell, geom: geometryFor(spec) } : cell, index, spec)
}

export function Queries({ cell, variables, range, edit }: Props): JSX.Element {
  const [chosenIndex, setIndex] = useState(0)
  const count = cell.queries.length
  const index = Math.max(0, Math.min(chosenIndex, count - 1))
  const query = cell.queries[index]

  const add = (): void => {
    edit((cell) => withQuery(cell, count, { ...query?.source, query: '' }), false)
    setIndex(count)
  }

  return (
    <section aria-label="Queries">
      <div class="tools query-tabs">
        {cell.queries.map((_, at) => (
          <button key={at} type="button" aria-pressed={at === index} onClick={() => setIndex(at)}>
            Query {at + 1}
          </button>
        ))}
        {!isSingleValue(cell) && (
          <button type="button" onClick={add}>
            Add a query
          </button>
        )}
        {count > 1 && (
          <button type="button" onClick={() => edit((cell) => withoutEntry(cell, 'queries', index), true)}>
            Remove query {index + 1}
          </button>
        )}
        {query && isChart(cell) && !showsRanking(cell) && (
          <TextField
            label="Name in the legend"
            value={query.label}
            onChange={(label) => edit((cell) => withQuery(cell, index, { label: label || undefined }), true)}
          />
        )}
        {isChart(cell) && (count > 1 || query?.isOnRightAxis) && (
          <SelectField
            label="Axis"
            value={query?.isOnRightAxis ? 'y2' : 'y'}
            options={[
              ['y', 'Left'],
              ['y2', 'Right'],
            ]}
            onChange={(axis) => edit((cell) => withQuery(cell, index, { axis }), true)}
          />
        )}
        {isSingleValue(cell) && count > 1 && <span class="note">This kind shows only the first query.</span>}
      </div>
      <QueryFields
        key={`${index} of ${Math.max(count, 1)}`}
        spec={{ ...(query ? specOf(query) : { lang: 'flux' }), range: rangeText(range) }}
        variables={variables}
        wantsStates={cell.kind === 'Mosaic'}
        onStart={(spec) => edit((cell) => withSpecAndGeometry(cell, index, startingSpec(spec, readCell(cell))), true)}
        onChange={(spec, isComplete) => edit((cell) => withSpecAndGeometry(cell, index, spec), isComplete)}
      />
    </section>
  )
}
