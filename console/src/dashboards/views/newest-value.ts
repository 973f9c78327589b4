/** Finds the one value that a single value or a gauge shows. */
import { columnsOf, isNumber, isTime, timePlaceOf } from '../../result/lines'
import type { SeriesRows, Table } from '../../result/table'
import type { Cell } from '../../server/query'

/** The places of the columns that may have the value, the best one first. */
function valuePlaces(series: SeriesRows, { language }: Table): number[] {
  const named = series.places.get('_value')
  if (named !== undefined) return [named]

  const numbers = columnsOf(series, isNumber)
  const others = columnsOf(series, (cell) => cell !== undefined && !isTime(cell))
  const isKey = (name: string): boolean => name in series.tags || (language === 'flux' && name.startsWith('_'))
  return (numbers.length > 0 ? numbers : others.filter(([name]) => !isKey(name))).map(([, place]) => place)
}

/** A number that sorts like the times, down to their nanoseconds. */
function nanoseconds(time: string): bigint {
  const fraction = /\.(\d+)/.exec(time)?.[1] ?? ''
  return BigInt(Date.parse(time)) * 1_000_000n + BigInt(fraction.padEnd(9, '0').slice(3, 9))
}

/** The newest value of all tables. Of values without a time, the last one counts. */
export function newestValue(tables: Table[]): Cell | undefined {
  let newest: { value: Cell; time: bigint } | undefined
  let last: Cell | undefined

  for (const table of tables) {
    for (const series of table.series()) {
      const places = valuePlaces(series, table)
      const timePlace = timePlaceOf(series, table) ?? -1

      for (const row of series.rows) {
        const value = places.map((place) => row[place] ?? null).find((cell) => cell !== null && !Number.isNaN(cell))
        if (value === undefined) continue

        last = value
        const timeText = row[timePlace]
        const time = isTime(timeText) ? nanoseconds(timeText as string) : undefined
        if (time !== undefined && (!newest || time > newest.time)) newest = { value, time }
      }
    }
  }

  return newest ? newest.value : last
}
