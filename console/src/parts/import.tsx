import { useEffect, useState } from 'preact/hooks'
import { count, counted } from '../format'
import { typingRests, useLast, useLoaded } from '../loaded'
import { link } from '../route'
import { type Imported, importFile, isCsv, type Options, type Source } from '../server/import'
import { ImportAdvice, ImportOptions } from './import-options'
import { Rows } from './list'
import { latestPoints } from './overview'
import { Problem } from './problem'

interface Written {
  answer: Imported
  /** The first point. */
  point: string
}

/** Shows how a file is read, and writes it when its reader agrees. */
export function Import({ source, target }: { source: Source; target: { db: string; rp: string } }) {
  const [options, setOptions] = useState<Options>({ csv: String(isCsv(source)) })
  const [written, setWritten] = useState<Written>()
  const [error, setError] = useState<Error>()
  const [isWriting, setWriting] = useState(false)
  const all = { ...options, ...target }
  const {
    value: preview,
    error: question,
    isLoading,
  } = useLast(
    useLoaded(`${source.at} ${JSON.stringify(all)}`, async (signal) => {
      await typingRests()
      return importFile(source, all, true, signal)
    }),
  )
  const begin = () => {
    setWritten(undefined)
    setError(undefined)
  }
  const change = (options: Options) => {
    begin()
    setOptions(options)
  }
  useEffect(begin, [source])
  // The node has seen that it is a table.
  useEffect(() => {
    if (options.csv !== 'true' && /--(csv|measurement|time|tags)\b/.test(question?.message ?? ''))
      change({ ...options, csv: 'true' })
  }, [question])
  const write = async () => {
    begin()
    setWriting(true)
    try {
      setWritten({ answer: await importFile(source, all, false), point: preview!.points[0]! })
    } catch (error) {
      setError(error as Error)
    }
    setWriting(false)
  }
  return (
    <section aria-busy={isLoading || isWriting}>
      <h2>{source.name}</h2>
      {question && <ImportAdvice text={question.message} options={options} onChange={change} />}
      <ImportOptions options={options} onChange={change} />
      {preview && !written && (
        <>
          <Warnings {...preview} />
          <h3>{preview.points.length ? 'The first points' : 'No points'}</h3>
          {preview.points.length > 0 && (
            <pre class="statement" tabIndex={0}>
              {preview.points.join('\n')}
            </pre>
          )}
          <Refused {...preview} />
          <button
            type="button"
            class="primary below"
            disabled={isLoading || isWriting || !preview.points.length}
            onClick={write}
          >
            Write to {target.db}
          </button>
        </>
      )}
      <Problem error={error} />
      {written && <Outcome {...written} db={target.db} />}
    </section>
  )
}

function Outcome({ answer, point, db }: Written & { db: string }) {
  const measurement = /^((?:\\.|[^\\, ])+)/.exec(point)?.[1]?.replace(/\\([, ])/g, '$1')
  const { csv } = answer
  return (
    <div role="status">
      <p class={`verdict ${answer.refused || csv?.conflicts ? 'doubtful' : 'good'}`}>
        {csv?.exact === false && 'At most '}
        {counted(csv?.points ?? answer.written, 'point')} written
        {!!csv?.replaced && `, ${count(csv.replaced)} replaced`}
        {answer.refused > 0 && `, ${counted(answer.refused, 'line')} refused`}.{' '}
        {measurement && <a href={link('query', { db, range: 'all', q: latestPoints(measurement) })}>Look at them</a>}
      </p>
      <Warnings {...answer} />
      <Refused {...answer} />
    </div>
  )
}

function Warnings({ warnings }: Imported) {
  return (
    <>
      {warnings.map((warning) => (
        <p key={warning} class="note">
          {warning}
        </p>
      ))}
    </>
  )
}

function Refused({ reasons }: Imported) {
  if (!reasons.length) return null
  return (
    <Rows
      label="Refused lines"
      items={reasons}
      id={({ line }) => String(line)}
      columns={[
        {
          name: 'Line',
          cell: ({ line, lines }) => (
            <>
              {count(line)}
              {lines > 1 && <small>and {counted(lines - 1, 'other')}</small>}
            </>
          ),
        },
        { name: 'Why it is refused', kind: 'long', cell: ({ reason }) => reason },
      ]}
    />
  )
}
