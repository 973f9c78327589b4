/** The names of sensors often differ only at their ends, so this many characters of the end are always shown. */
const KEPT_END_LENGTH = 16

/** A line's name in two parts, of which the style shortens the first if there is too little room. */
export function legendName(label: string): HTMLElement {
  const characters = [...label]
  const split = characters.length > 1.5 * KEPT_END_LENGTH ? -KEPT_END_LENGTH : characters.length
  const part = (text: string[]): HTMLElement =>
    Object.assign(document.createElement('span'), { textContent: text.join('') })

  const name = Object.assign(document.createElement('span'), { className: 'legend-name', title: label })
  name.append(part(characters.slice(0, split)), part(characters.slice(split)))
  return name
}
