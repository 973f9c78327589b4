/** Chooses how the numbers of a query are best drawn. */
import { followsSeries, hasTotals } from '../influxql/statements'
import { isSignificant, tokens } from '../influxql/tokens'
import type { Language } from '../language'
import { hasWholeDays, namedDivisions } from '../time/grouping'

export type Geometry = 'line' | 'step' | 'bar'

/** Totals of days, weeks or months are bars, and values that last for their whole time bucket are steps. */
export function suggestedGeometry(text: string, language: Language): Geometry {
  const all = tokens(text, language).filter(isSignificant)
  // A subquery may have the days, so InfluxQL is read from its last `GROUP BY`.
  const grouping = all.slice(Math.max(0, all.map(({ text }) => text.toUpperCase()).lastIndexOf('GROUP')))
  const divisions = namedDivisions(language === 'influxql' ? grouping : all, language, '')
  if (hasTotals(all) && divisions.some(hasWholeDays)) return 'bar'

  return language === 'influxql' && followsSeries(all) ? 'step' : 'line'
}
