import { type Typed, tokenAt, typedAt } from '../completion'
import { isSignificant, type Token, tokens } from '../influxql/tokens'
// A test of the crate flux writes this from the interpreter's table of functions.
import listed from './functions.json'
import { beginsArgument, bucketArguments, enclosingBrackets, follows, importsOf, isPlainString } from './script'

/** Names that only the node knows. `bucket` and `measurements` are in the script's own words, with their quotes. */
export interface FluxNames {
  kind: 'buckets' | 'measurements' | 'fields'
  /** Such as `bucket: "home"`, unless the script has named none. */
  bucket?: string
  /** Those that the pipeline has selected so far. */
  measurements: string[]
}

export interface FluxCompletion extends Typed {
  /** The functions, constants, packages and parameters that begin with what is typed. */
  words: string[]
  names?: FluxNames
}

interface Member {
  name: string
  /** A constant has none. That of the piped input begins with `<-`. */
  parameters?: string[]
}

/** They come first, in the order in which a pipeline usually has them. */
const COMMON = `from range filter aggregateWindow group map pivot keep drop sort limit mean last first sum count max min
  derivative yield to`.split(/\s+/)

function parseMember(signature: string): Member {
  const [name = '', list] = signature.split(/[()]/)
  return { name, parameters: list?.split(', ').filter(Boolean) }
}

const PACKAGES = new Map(Object.entries(listed).map(([path, members]) => [path, members.map(parseMember)]))

const commonRank = ({ name }: Member): number => (COMMON.includes(name) ? COMMON.indexOf(name) : COMMON.length)

const UNIVERSE = [...(PACKAGES.get('universe') ?? [])].sort((a, b) => commonRank(a) - commonRank(b))

const takesPipe = ({ parameters = [] }: Member): boolean => parameters.some((name) => name.startsWith('<-'))

/** The members of an imported package, or without a name those that need no import. */
const membersOf = (all: Token[], packageName: string | undefined): Member[] =>
  packageName === undefined ? UNIVERSE : (PACKAGES.get(importsOf(all).get(packageName) ?? '') ?? [])

/** The parameters that the call around the token at `index` has not been given yet. */
function missingParameters(all: Token[], index: number): string[] {
  const brackets = enclosingBrackets(all)
  const bracket = brackets[index]
  if (!bracket?.call) return []

  const { name, packageName, isPiped } = bracket.call
  const given = all
    .filter((_, at) => at !== index && brackets[at] === bracket && beginsArgument(all, at))
    .map(({ text }) => text)
  const { parameters = [] } = membersOf(all, packageName).find((member) => member.name === name) ?? {}
  return parameters
    .filter((parameter) => !(isPiped && parameter.startsWith('<-')))
    .map((parameter) => parameter.replace('<-', ''))
    .filter((parameter) => !given.includes(parameter))
}

/** The words that may stand at `index`. `following` is the text after the cursor. */
function wordsAt(all: Token[], index: number, isTyped: boolean, following: string): string[] {
  if (beginsArgument(all, index))
    return missingParameters(all, index).map((name) => (/^\s*:/.test(following) ? name : `${name}: `))

  const packageName = follows(all, index, '.') ? (all[index - 2]?.text ?? '') : undefined
  const start = packageName === undefined ? index : index - 2
  const isPiped = follows(all, start, '|', '>')
  // The members of a record stand after a brace, and a list would get in their way.
  if (packageName === undefined && !isPiped && (!isTyped || follows(all, index, '{'))) return []

  const fits = (member: Member): boolean => !isPiped || takesPipe(member)
  // An aggregate is passed, not called.
  const needsBrackets = !follows(all, start, 'fn', ':') && !following.startsWith('(')
  const members = membersOf(all, packageName)
    .filter(fits)
    .map(({ name, parameters }) => (parameters && needsBrackets ? `${name}()` : name))
  if (packageName !== undefined) return members

  const packages = [...importsOf(all).keys()].filter((name) => membersOf(all, name).some(fits))
  return isTyped ? [...packages, ...members] : [...members, ...packages]
}

/** The kind of name that a string at `index` would be. */
function kindAt(all: Token[], index: number): FluxNames['kind'] | undefined {
  const isCompared = (column: string): boolean =>
    ['=', '!'].some(
      (sign) => follows(all, index, '.', column, sign, '=') || follows(all, index, `"${column}"`, ']', sign, '='),
    )
  if (follows(all, index, 'bucket', ':')) return 'buckets'
  if (follows(all, index, 'measurement', ':') || isCompared('_measurement')) return 'measurements'
  return isCompared('_field') ? 'fields' : undefined
}

function namesAt(all: Token[], index: number): FluxNames | undefined {
  const kind = kindAt(all, index)
  if (!kind) return undefined

  const bucket = bucketArguments(all)
    .filter((argument) => argument.index < index)
    .at(-1)
  const isSelected = (token: Token, at: number): boolean =>
    isPlainString(token) && kindAt(all, at) === 'measurements' && !follows(all, at, '!', '=')
  const selected = all.filter((token, at) => at > (bucket?.index ?? 0) && at < index && isSelected(token, at))
  return { kind, bucket: bucket?.text, measurements: selected.map(({ text }) => text) }
}

/** What may stand at the cursor; `undefined` inside of a comment, number or regular expression. */
export function fluxCompletionAt(text: string, at: number): FluxCompletion | undefined {
  const all = tokens(text, 'flux')
  const typed = typedAt(all, at)
  if (!typed) return undefined

  const significant = all.filter(isSignificant)
  const index = significant.filter(({ to }) => to <= typed.from).length
  const names = namesAt(significant, index)
  if (names || tokenAt(all, at)?.kind === 'string') return { ...typed, words: [], names }

  const beginning = typed.typed.toLowerCase()
  const words = wordsAt(significant, index, beginning !== '', text.slice(at))
  const fitting = words.filter((word) => word.toLowerCase().startsWith(beginning))
  return { ...typed, words: fitting.includes(typed.typed) ? [] : fitting }
}
