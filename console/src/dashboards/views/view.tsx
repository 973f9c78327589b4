/** Shows the answers to a cell's queries as its kind asks, or says why that is not possible. */
import type { ComponentChildren, JSX } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { BarChart } from '../../chart/bar-chart'
import { isDrawable } from '../../chart/layout'
import { hasUnfinishedPoint, type TimeAxis, UNFINISHED_REMARK } from '../../chart/plot'
import { StateChart } from '../../chart/state-chart'
import { activeSelection, filterCount } from '../../explorer/selection'
import { count, counted, distance, moment } from '../../format'
import type { TimeBuckets } from '../../influxql/range'
import { rankingOf } from '../../result/bars'
import { isNumber } from '../../result/lines'
import { type Result, ROWS_MAX } from '../../result/run'
import { hasLimit, STATES_MAX, statesOf } from '../../result/states'
import type { Table } from '../../result/table'
import { specOf } from '../cell-editor/edits'
import {
  activeQueries,
  type CellModel,
  isChart,
  isFromQueryPage,
  isSingleValue,
  queriesOf,
  showsRanking,
} from '../model'
import type { Answer } from '../queries/request'
import { axisOptions, legendText } from './axis'
import { CellChart } from './cell-chart'
import { cellLines, hasNumericX, lineOptionsOf } from './cell-lines'
import { Gauge } from './gauge'
import { findNewest, newestSeriesRemark, newestValue } from './newest-value'
import { Note } from './note'
import { SingleValue } from './single-value'
import { TableView } from './table-view'
import { type ValueAge, valueAge } from './value-age'

export interface ViewProps extends Omit<TimeAxis, 'span'> {
  cell: CellModel
  /** This list must stay the same object for as long as its answers stay the same. */
  answers: Answer[]
  isNear: boolean
}

interface DataProps extends ViewProps {
  results: Result[]
  tables: Table[]
  isCut: boolean
  isReduced: boolean
}

export function Message({ isError, children }: { isError?: boolean; children: ComponentChildren }): JSX.Element {
  // A long message scrolls, which needs the keyboard focus.
  const focus = { tabIndex: isError ? 0 : undefined }
  return (
    <div class={`cell-message ${isError ? 'bad' : 'faint'}`} {...focus}>
      <p>{children}</p>
    </div>
  )
}

export function Remark({ texts, isWarning }: { texts: (string | false)[]; isWarning?: boolean }): JSX.Element | null {
  const text = texts.filter(Boolean).join(' ')
  return text ? (
    <p class={isWarning ? 'note cell-remark doubtful' : 'note cell-remark'} title={text}>
      {text}
    </p>
  ) : null
}

const CUT_REMARK = `Only the first ${count(ROWS_MAX)} rows are shown.`

function Empty({ cell }: { cell: CellModel }): JSX.Element {
  const note = cell.showsNoteIfEmpty ? cell.note : ''
  return note ? <Note text={note} /> : <Message>No data</Message>
}

function Rows({ cell, tables, isCut, isReduced }: DataProps): JSX.Element {
  return (
    <>
      <TableView tables={tables} cell={cell} />
      <Remark texts={[isCut && CUT_REMARK, isReduced && 'Only the rows that the cell needs were kept.']} />
    </>
  )
}

/** Offers the rows of a cell that cannot be drawn. */
function Undrawn({ reason, ...props }: DataProps & { reason: string }): JSX.Element {
  const [showsRows, setShowsRows] = useState(false)
  if (showsRows) return <Rows {...props} />

  return (
    <Message>
      {reason}{' '}
      <button type="button" onClick={() => setShowsRows(true)}>
        Show the table
      </button>
    </Message>
  )
}

/** The age of the value that is shown, which the query that has it decides. */
function shownAge({ cell, answers, tables }: DataProps): ValueAge | undefined {
  const shown = findNewest(tables)?.row
  const index = answers.findIndex(({ results }) => findNewest(results.map(({ table }) => table))?.row === shown)
  const query = queriesOf(cell)[index]
  const answer = answers[index]

  return query && answer && valueAge(query, answer)
}

const minuteText = (time: number): string => moment(time).replace(/:\d\d( UTC)?$/, '$1')

function Value(props: DataProps): JSX.Element {
  const { cell, answers, tables } = props
  const value = useMemo(() => newestValue(tables), [tables])
  const age = useMemo(() => shownAge(props), [answers])

  if (value === undefined) return <Empty cell={cell} />
  if (age?.state === 'expired') {
    const text = `No value since ${minuteText(age.since)}`
    return isChart(cell) ? <Remark isWarning texts={[text]} /> : <Message>{text}</Message>
  }
  if (cell.kind === 'Gauge' && !isNumber(value)) return <Undrawn {...props} reason="A gauge needs a number." />

  return (
    <>
      {cell.kind === 'Gauge' && isNumber(value) ? (
        <Gauge value={value} cell={cell} />
      ) : (
        <SingleValue value={value} cell={cell} />
      )}
      {age && <Remark isWarning texts={[`From ${distance(age.since)}, ${minuteText(age.since)}`]} />}
    </>
  )
}

/** The builder groups by tags, so its value may be that of any sensor. A template shows only what InfluxDB shows. */
function NamedValue(props: DataProps): JSX.Element {
  const { cell, tables } = props
  const remark = useMemo(() => {
    const [selection] = activeQueries(cell).map((query) => activeSelection(specOf(query)))
    const tickedTags = selection?.groupBy.filter((tag) => filterCount(selection, tag) > 1)
    return newestSeriesRemark(tables, tickedTags, selection?.interval === 'range' ? selection.groupBy : [])
  }, [tables])

  return (
    <>
      <Value {...props} />
      <Remark texts={[isFromQueryPage(cell) && remark]} />
    </>
  )
}

function States(props: DataProps): JSX.Element {
  const { cell, answers, tables, isCut } = props
  const { span, receivedAt = 0 } = answers.find((answer) => answer.span) ?? {}
  const hasEarlierPoints = answers.some((answer) => answer.hasEarlierPoints)
  const states = useMemo(() => statesOf(tables, hasEarlierPoints ? span?.from : undefined), [answers])
  const hasAllRows = !isCut && !cell.queries.some(({ source }) => hasLimit(source.query))

  if (!states) {
    const hasValues = newestValue(tables) !== undefined
    return hasValues ? <Undrawn {...props} reason="A chart needs times and values." /> : <Empty cell={cell} />
  }
  if (states.values.length > STATES_MAX) {
    return <Undrawn {...props} reason={`States can have at most ${STATES_MAX} different values.`} />
  }

  return (
    <>
      <StateChart
        states={states}
        span={span}
        startsWithSpan={hasEarlierPoints}
        knownUntil={span && hasAllRows ? Math.min(span.to, receivedAt) : undefined}
      />
      <Remark texts={[isCut && CUT_REMARK]} />
    </>
  )
}

/** The time buckets of the left axis give the bars their width. Any query may have a day that is still running. */
function chartBuckets(answers: Answer[], areOnRightAxis: boolean[]): TimeBuckets | undefined {
  const [finest] = answers
    .flatMap(({ buckets }, index) => (buckets && !areOnRightAxis[index] ? [buckets] : []))
    .sort((a, b) => a.lengthMs - b.lengthMs)
  const running = answers.find(({ buckets }) => buckets?.runningSince !== undefined)?.buckets

  return finest ? { ...finest, runningSince: running?.runningSince } : running
}

function Ranking(props: DataProps): JSX.Element {
  const { cell, tables, isReduced } = props
  const [table, another] = tables
  const bars = useMemo(() => (table && !another && !isReduced ? rankingOf(table) : undefined), [tables])
  if (!bars) return <Undrawn {...props} reason="A ranking needs one query, with one row for each series." />

  return <BarChart bars={bars} valueText={(value) => legendText(value, axisOptions(cell, 'y'), cell.decimalPlaces)} />
}

function Chart(props: DataProps): JSX.Element {
  const { cell, answers, results, isCut, isReduced, isNear, onRange, onReset } = props
  const span = answers.find((answer) => answer.span)?.span

  const queries = activeQueries(cell)
  const sides = queries.map(({ isOnRightAxis }) => isOnRightAxis)
  const labels = queries.map(({ label }) => label)
  const buckets = chartBuckets(answers, sides)
  const { found, drawable } = useMemo(() => {
    const drawn = answers.flatMap(({ results }, index) =>
      results.map((result) => ({ ...result, isOnRightAxis: sides[index], label: labels[index] })),
    )
    const found = cellLines(drawn, lineOptionsOf(cell))
    return { found, drawable: found && { times: found.times, lines: found.lines.filter(isDrawable) } }
  }, [answers, cell.xCol, cell.yCol, isFromQueryPage(cell), JSON.stringify([sides, labels])])

  if (hasNumericX(results, cell)) return <Undrawn {...props} reason="Only charts over time are drawn." />
  if (!found || !drawable) return <States {...props} />

  const undrawnCount = found.lines.length - drawable.lines.length
  return (
    <>
      <CellChart
        lines={drawable}
        cell={cell}
        span={span}
        buckets={buckets}
        isNear={isNear}
        onRange={onRange}
        onReset={onReset}
      />
      {cell.kind === 'Single_Stat_Plus_Line' && !isCut && <Value {...props} />}
      <Remark
        texts={[
          isCut && CUT_REMARK,
          hasUnfinishedPoint({ times: drawable.times, buckets }) && UNFINISHED_REMARK,
          isReduced && cell.isStacked && 'The stack has too many points, so it may lack short peaks.',
          found.isCut && `Only the first ${counted(found.lines.length, 'line')} are drawn.`,
          undrawnCount > 0 && `The chart omits ${counted(undrawnCount, 'line')} with values too large or too small.`,
          found.mergedCount > 0 &&
            `The chart omits ${counted(found.mergedCount, 'value')} at the same times as others.`,
        ]}
      />
    </>
  )
}

export function View(props: ViewProps): JSX.Element {
  const warnings = new Set(props.answers.flatMap(({ results }) => results).flatMap(({ messages }) => messages))

  return (
    <>
      <Drawing {...props} />
      <Remark texts={[...warnings]} />
    </>
  )
}

function Drawing(props: ViewProps): JSX.Element {
  const { cell, answers } = props
  const results = useMemo(() => answers.flatMap((answer) => answer.results), [answers])
  const tables = useMemo(() => results.map(({ table }) => table), [results])
  const isCut = answers.some((answer) => answer.isCut)
  const isReduced = answers.some((answer) => answer.isReduced)
  const data = { ...props, results, tables, isCut, isReduced }

  const error = answers.find((answer) => answer.error)?.error
  if (error) return <Message isError>{error.message}</Message>
  if (answers.length === 0) return <Message>This cell has no query.</Message>

  if (tables.every(({ size }) => size === 0)) return <Empty cell={cell} />
  if (showsRanking(cell) && isFromQueryPage(cell)) return <Ranking {...data} />
  if (isChart(cell)) return <Chart {...data} />
  if (cell.kind === 'Mosaic') return <States {...data} />
  if (isSingleValue(cell)) return <NamedValue {...data} />
  if (cell.kind === 'Table') return <Rows {...data} />
  return <Undrawn {...data} reason={`Cells of the kind “${cell.storedKind}” are not drawn.`} />
}
