/** Finds the one value that a single value or a gauge shows. */
import { nanosecondsOf } from '../../correction/readings'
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

/**
 * The newest value of all tables. A value without a time has that of its window's end, as in InfluxDB, and of
 * several such values the last one counts.
 */
export function newestValue(tables: Table[]): Cell | undefined {
  let newest: { value: Cell; time: bigint } | undefined
  let last: Cell | undefined

  for (const table of tables) {
    for (const series of table.series()) {
      const places = valuePlaces(series, table)
      const timePlace = timePlaceOf(series, table)
      const stopPlace = series.places.get('_stop') ?? -1

      for (const row of series.rows) {
        const value = places.map((place) => row[place] ?? null).find((cell) => cell !== null && !Number.isNaN(cell))
        if (value === undefined) continue

        last = value
        const timeText = row[timePlace ?? stopPlace]
        const time = isTime(timeText) ? nanosecondsOf(timeText as string) : undefined
        if (time === undefined) continue

        const winsTie = timePlace === undefined && time === newest?.time
        if (!newest || time > newest.time || winsTie) newest = { value, time }
      }
    }
  }

  return newest ? newest.value : last
}
