/** The names of sensors often differ only at their ends, so this many characters of the end are always shown. */
const KEPT_END_LENGTH = 12
/** A shorter name is not split. */
const SHORT_LENGTH = 24

/** How many characters at the beginning are the same in all names, up to the end of a word. */
export function sharedLength(labels: string[]): number {
  const [first = [], ...others] = labels.map((label) => [...label])
  if (others.length === 0) return 0

  const differing = first.findIndex((character, index) => others.some((other) => other[index] !== character))
  const shared = differing < 0 ? first : first.slice(0, differing)
  return shared.map((character) => /[\p{L}\d]/u.test(character)).lastIndexOf(false) + 1
}

/**
 * A line's name in three parts. If there is too little room, the style first shortens the beginning that all lines
 * share, and then the middle.
 */
export function legendName(label: string, sharedCharacters: number): HTMLElement {
  const characters = [...label]
  const isShort = characters.length <= SHORT_LENGTH
  const middle = isShort ? 0 : sharedCharacters
  const end = isShort ? characters.length : Math.max(middle, characters.length - KEPT_END_LENGTH)
  const part = (className: string, from: number, to?: number): HTMLElement =>
    Object.assign(document.createElement('span'), { className, textContent: characters.slice(from, to).join('') })

  const name = Object.assign(document.createElement('span'), { className: 'legend-name', title: label })
  name.append(part('shared', 0, middle), part('middle', middle, end), part('end', end))
  return name
}
