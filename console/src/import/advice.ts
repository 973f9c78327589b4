/** The node's messages name command-line options. This turns them into the labels and buttons of the page. */
import type { FieldType, Role } from '../server/import'
import { ADVANCED_CSV_OPTIONS, MEASUREMENT, TIME_ZONE } from './options'
import { type Settings, withOption, withRoles, withTime, withType } from './settings'

/** A piece of a message: plain text, the name of a control, or a fix that a click applies. */
export interface AdvicePart {
  text: string
  isControl?: boolean
  apply?(settings: Settings): Settings
}

const OPTIONS = [MEASUREMENT, TIME_ZONE, ...ADVANCED_CSV_OPTIONS]
const COLUMN_CONTROLS = new Map([
  ['time', 'the role Time'],
  ['tags', 'the role Tag'],
  ['fields', 'the role Field'],
  ['ignore', 'the role Ignore'],
  ['measurement_column', 'the role Measurement'],
  ['types', 'Type'],
])

/** Cells and names are in double quotes. They are matched so that an option inside of them stays text. */
const QUOTED = /"(?:\\.|[^"\\])*"/
const SHELL_WORD = /'[^']*'(?:\\''[^']*')*/
const BARE_VALUE = /[.,](?= (?:or|to) )|windows-1252|\d+$|(?:[mun]?s|u)(?= or |$)/
const TOKEN = new RegExp(`${QUOTED.source}|--([a-z-]+)(?: (${SHELL_WORD.source}|${BARE_VALUE.source}))?`, 'g')

const unquote = (word: string): string => word.replace(/^'(.*)'$/s, '$1').replaceAll("'\\''", "'")
const unescapeItem = (item: string): string => item.replaceAll('\\,', ',')
const splitList = (list: string): string[] =>
  [...`${list},`.matchAll(/((?:\\,(?!$)|[^,])*),/g)].map(([, item = '']) => unescapeItem(item))
const rolesOf = (list: string, role: Role): [string, Role][] => splitList(list).map((column) => [column, role])

function proposeOption(name: string, label: string, value: string): AdvicePart {
  const choice = OPTIONS.find((option) => option.name === name)?.choices?.[value]
  return { text: `${label}: ${choice ?? value}`, apply: (settings) => withOption(settings, name, value) }
}

function proposal(name: string, label: string, value: string): AdvicePart {
  const item = unescapeItem(value)
  switch (name) {
    case 'tags':
      if (!item) return { text: 'No tags', apply: (settings) => withOption(settings, name, ',') }
      return { text: 'Role: Tag', apply: (settings) => withRoles(settings, [[item, 'tag']]) }
    case 'fields':
      return { text: 'Role: Field', apply: (settings) => withRoles(settings, rolesOf(value, 'field')) }
    case 'ignore':
      return { text: 'Role: Ignore', apply: (settings) => withRoles(settings, rolesOf(value, 'ignored')) }
    case 'time':
      return {
        text: `Time: ${splitList(value).join(' + ')}`,
        apply: (settings) => withTime(settings, splitList(value)),
      }
    case 'types': {
      // A message gives all its columns the same type.
      const type = item.slice(item.lastIndexOf('=') + 1) as FieldType
      const columns = splitList(value).map((choice) => choice.slice(0, choice.lastIndexOf('=')))
      return {
        text: `Type: ${type}`,
        apply: (settings) => columns.reduce((changed, column) => withType(changed, column, type), settings),
      }
    }
    case 'missing':
    case 'accept':
      return {
        text: `${label}: ${item}`,
        apply: (settings) => withOption(settings, name, [settings.options[name], value].filter(Boolean).join(',')),
      }
    case 'precision':
      return proposeOption(name, label, value === 'us' ? 'u' : value)
    default:
      return proposeOption(name, label, value)
  }
}

function optionPart(option: string, word: string | undefined): AdvicePart | undefined {
  const name = option.replaceAll('-', '_')
  const label = COLUMN_CONTROLS.get(name) ?? OPTIONS.find((known) => known.name === name)?.label
  if (!label) return undefined
  if (word) return proposal(name, label, unquote(word))
  if (['accounting', 'strip_units', 'period_start', 'csv'].includes(name)) return proposeOption(name, label, 'true')
  return { text: label, isControl: true }
}

export function parseAdvice(original: string): AdvicePart[] {
  const message = original
    .replace(/add (it|that column) to --time\b/, 'make $1 part of the time')
    .replace('add it to --tags', 'give it --tags')
  const parts: AdvicePart[] = []
  let end = 0
  for (const { 0: token, 1: option, 2: word, index } of message.matchAll(TOKEN)) {
    const part = option ? optionPart(option, word) : undefined
    if (!part) continue
    const between = message.slice(end, index)
    const { text, apply: applyEarlier } = parts.at(-1) ?? {}
    const { apply } = part
    // Options that follow each other are one answer.
    if (between === ' ' && applyEarlier && apply)
      parts.splice(-1, 1, { text: `${text}, ${part.text}`, apply: (settings) => apply(applyEarlier(settings)) })
    else parts.push({ text: between }, part)
    end = index + token.length
  }
  return [...parts, { text: message.slice(end) }]
}
