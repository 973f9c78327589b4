/** Chooses how the numbers of a query are best drawn. */
import { followsSeries, hasTotals } from '../influxql/statements'
import { isSignificant, tokens } from '../influxql/tokens'
import type { Language } from '../language'
import { divisionsOf } from '../time/grouping'

export type Geometry = 'line' | 'step' | 'bar'

/** Totals of days, weeks or months are bars, and values that last for their whole time bucket are steps. */
export function suggestedGeometry(text: string, language: Language): Geometry {
  const all = tokens(text, language).filter(isSignificant)
  if (hasTotals(all) && divisionsOf(all, language, '').length > 0) return 'bar'

  return language === 'influxql' && followsSeries(all) ? 'step' : 'line'
}
