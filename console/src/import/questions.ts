/** What the node cannot know about a table that it could import, so that the user must say it before the write. */
import type { Table } from '../server/import'
import { zoneName } from '../time/zone'
import { type Settings, withOption, withRoles } from './settings'

export interface Question {
  text: string
  answers: { label: string; apply(settings: Settings): Settings }[]
}

function roleQuestion(column: string): Question {
  return {
    text: `Make the column ${column} a tag only if it says which sensor or source a row is from.`,
    answers: [
      { label: `${column} is a tag`, apply: (settings) => withRoles(settings, [[column, 'tag']]) },
      { label: `${column} is a field`, apply: (settings) => withRoles(settings, [[column, 'field']]) },
    ],
  }
}

function zoneQuestion(): Question {
  return {
    text: 'The times have no zone. Type theirs under Time zone, or choose one:',
    answers: [...new Set([zoneName('local'), 'UTC'])].map((zone) => ({
      label: `Time zone: ${zone}`,
      apply: (settings) => withOption(settings, 'timezone', zone),
    })),
  }
}

function sheetQuestion(sheet: string): Question {
  return {
    text: 'In one measurement, the sheets would replace the values of each other. Type one for this sheet, or take its name:',
    answers: [{ label: `Measurement: ${sheet}`, apply: (settings) => withOption(settings, 'measurement', sheet) }],
  }
}

/** `detected` is the table before any choice about its columns, and `table` the one with all choices. */
export function openQuestions(detected: Table, table: Table, settings: Settings): Question[] {
  const [sheet, otherSheet] = table.sheets
  const hasMeasurement =
    settings.options.measurement?.trim() || table.columns.some(({ role }) => role === 'measurement')
  return [
    ...(sheet && otherSheet && !hasMeasurement ? [sheetQuestion(sheet)] : []),
    ...detected.undecided.filter((column) => !settings.roles.has(column)).map(roleQuestion),
    ...(table.lacks_zone ? [zoneQuestion()] : []),
  ]
}
