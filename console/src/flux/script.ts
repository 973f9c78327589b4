/** What the tokens of a script tell about it. They must do, because the script may be half typed. */
import { isClosed } from '../completion'
import { isSignificant, type Token, tokens } from '../influxql/tokens'

/** An open bracket and what stands directly in it. */
export interface Bracket {
  /** The index of its token. */
  open: number
  /** The function, if the bracket begins a call. */
  call?: { name: string; packageName?: string; isPiped: boolean }
}

/** An argument that names a bucket which the script reads. */
export interface BucketArgument {
  /** The index of the parameter's token. */
  index: number
  /** Such as `bucket: "home"`. It is missing if the script computes the name. */
  text?: string
}

const WRITING_FUNCTIONS = ['to', 'wideTo']
const MONITOR = 'influxdata/influxdb/monitor'

export const significantTokens = (script: string): Token[] => tokens(script, 'flux').filter(isSignificant)

/** Whether the tokens just before `index` have these texts. Each character of an operator is a token. */
export const follows = (all: Token[], index: number, ...texts: string[]): boolean =>
  texts.every((text, offset) => all[index - texts.length + offset]?.text === text)

export const beginsArgument = (all: Token[], index: number): boolean =>
  follows(all, index, '(') || follows(all, index, ',')

/** Whether a token is a whole string without interpolation, which means the same in another script. */
export const isPlainString = (token: Token | undefined): boolean =>
  token?.kind === 'string' && isClosed(token) && !token.text.replace(/\\./gs, '_').includes('${')

/** The path of each package that a script imports, by its name in the script. */
export function importsOf(all: Token[]): Map<string, string> {
  const imports = new Map<string, string>()
  all.forEach((token, at) => {
    if (token.text !== 'import') return
    const [first, second] = all.slice(at + 1, at + 3)
    const alias = first?.kind === 'word' ? first.text : undefined
    const path = (alias ? second : first)?.text.slice(1, -1) ?? ''
    imports.set(alias ?? path.slice(path.lastIndexOf('/') + 1), path)
  })
  return imports
}

function bracketAt(all: Token[], open: number): Bracket {
  const name = all[open - 1]
  if (all[open]?.text !== '(' || name?.kind !== 'word') return { open }

  const packageName = follows(all, open - 1, '.') ? all[open - 3]?.text : undefined
  const isPiped = follows(all, packageName ? open - 3 : open - 1, '|', '>')
  return { open, call: { name: name.text, packageName, isPiped } }
}

/** The innermost open bracket before each token, and one more entry for the end of the script. */
export function enclosingBrackets(all: Token[]): (Bracket | undefined)[] {
  const stack: Bracket[] = []
  const afterEach = all.map(({ text }, index) => {
    if (['(', '[', '{'].includes(text)) stack.push(bracketAt(all, index))
    if ([')', ']', '}'].includes(text)) stack.pop()
    return stack.at(-1)
  })
  return [undefined, ...afterEach]
}

/** The variables that are defined once, as a plain string, and are no function's parameter. */
function stringConstants(all: Token[], brackets: (Bracket | undefined)[]): Map<string, string | undefined> {
  const constants = new Map<string, string | undefined>()
  all.forEach(({ kind, text }, index) => {
    if (kind !== 'word') return
    const [next, value, after] = all.slice(index + 1, index + 4)
    const isParameter = beginsArgument(all, index) && !brackets[index]?.call
    const isAssigned = next?.text === '=' && value?.text !== '=' && value?.text !== '~'
    if (!isParameter && !isAssigned) return

    const isConstant = !isParameter && !constants.has(text) && isPlainString(value) && after?.text !== '+'
    constants.set(text, isConstant ? value?.text : undefined)
  })
  return constants
}

/** The buckets that a script reads, in the order of its text. */
export function bucketArguments(all: Token[]): BucketArgument[] {
  const brackets = enclosingBrackets(all)
  const constants = stringConstants(all, brackets)
  const imports = importsOf(all)

  return all.flatMap(({ text }, index): BucketArgument[] => {
    const isMember = follows(all, index, '.')
    if (isMember && ['from', 'logs'].includes(text) && imports.get(all[index - 2]?.text ?? '') === MONITOR)
      return [{ index, text: 'bucket: "_monitoring"' }]

    const call = brackets[index]?.call
    const isBucket = (text === 'bucket' || text === 'bucketID') && beginsArgument(all, index)
    if (!isBucket || !call || WRITING_FUNCTIONS.includes(call.name)) return []

    // `from(bucket)` is short for `from(bucket: bucket)`.
    const valueIndex = all[index + 1]?.text === ':' ? index + 2 : index
    const value = all[valueIndex]
    const literal = isPlainString(value) ? value?.text : constants.get(value?.text ?? '')
    const isWhole = [',', ')'].includes(all[valueIndex + 1]?.text ?? '')
    return [{ index, text: literal && isWhole ? `${text}: ${literal}` : undefined }]
  })
}

export function definesTask(script: string): boolean {
  const all = significantTokens(script)
  return all.some(({ text }, index) => text === '=' && follows(all, index, 'option', 'task'))
}
