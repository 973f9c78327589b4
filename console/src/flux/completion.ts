import { isSignificant, type Token, tokens } from '../influxql/tokens'
// A test of the crate flux writes this from the interpreter's table of functions.
import listed from './functions.json'

const MEMBERS = new Map<string, string[]>(Object.entries(listed))
const SHOWN_MAX = 50

/** The path of each package that a script imports, by its name in the script. */
function importsOf(significant: Token[]): Map<string, string> {
  const imports = new Map<string, string>()
  significant.forEach((token, at) => {
    if (token.text !== 'import') return
    const [first, second] = significant.slice(at + 1, at + 3)
    const alias = first?.kind === 'word' ? first.text : undefined
    const path = (alias ? second : first)?.text.slice(1, -1) ?? ''
    imports.set(alias ?? path.slice(path.lastIndexOf('/') + 1), path)
  })
  return imports
}

/** The names that may follow some tokens. */
function namesAfter(before: Token[], isTyped: boolean): string[] {
  const imports = importsOf(before)
  const last = before.at(-1)?.text
  if (last === '.') return MEMBERS.get(imports.get(before.at(-2)?.text ?? '') ?? '') ?? []
  const isPiped = last === '>' && before.at(-2)?.text === '|'
  // The names of parameters, of members and of the row stand after these, and a list would get in their way.
  if (isTyped ? ['(', ',', '{'].includes(last ?? '') : !isPiped) return []
  const universe = MEMBERS.get('universe') ?? []
  // An aggregate is passed, not called.
  const isPassed = last === ':' && before.at(-2)?.text === 'fn'
  return [...imports.keys(), ...(isPassed ? universe.map((name) => name.replace('()', '')) : universe)]
}

/** The functions, constants and packages that begin with what is typed at a place of a script. */
export function fluxChoicesAt(text: string, at: number): { from: number; to: number; choices: string[] } {
  const all = tokens(text, 'flux')
  const typed = all.find((token) => token.from < at && at <= token.to && !['space', 'symbol'].includes(token.kind))
  const from = typed?.from ?? at
  const beginning = text.slice(from, at).toLowerCase()
  const before = all.filter((token) => token.to <= from && isSignificant(token))
  const names = !typed || typed.kind === 'word' ? namesAfter(before, !!typed) : []
  const choices = names.filter((name) => name.toLowerCase().startsWith(beginning)).slice(0, SHOWN_MAX)
  // Enter after a name that is typed in full begins a new line.
  const isWhole = choices.some((choice) => choice === typed?.text)
  return { from, to: at, choices: isWhole ? [] : choices }
}
