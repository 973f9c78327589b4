import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { px } from '../format'
import { highlighted } from '../influxql/highlight'
import type { Language } from '../language'

/** Choices for a part of the text. */
export interface Choices {
  from: number
  to: number
  choices: string[]
}

interface Props {
  text: string
  language: Language
  label: string
  placeholder: string
  hasLineNumbers?: boolean
  /** The error of the last run, and the index in the text of the token that it refers to. */
  error?: { message: string; from: number }
  onChange(text: string): void
  onRun(): void
  choicesAt(text: string, at: number): Promise<Choices | undefined>
}

/** How long typing has to rest before choices are looked up, in milliseconds. */
const REST_MS = 150
const CURSOR_KEYS = ['ArrowLeft', 'ArrowRight', 'Home', 'End', 'PageUp', 'PageDown']

/** Where a character stands inside of an element. */
function placeOf(element: HTMLElement, at: number): { left: number; top: number } {
  const walker = document.createTreeWalker(element, NodeFilter.SHOW_TEXT)
  const range = document.createRange()
  for (let node = walker.nextNode(); node; node = walker.nextNode()) {
    const length = node.nodeValue!.length
    if (at <= length) {
      range.setStart(node, at)
      break
    }
    at -= length
  }
  const [own, outer] = [range.getBoundingClientRect(), element.getBoundingClientRect()]
  return { left: own.left - outer.left, top: own.bottom - outer.top }
}

/** The style sheet draws the number, so that the copy's text stays that of the field. */
const lineNumber = () => <span class="line-number" />

const withLineNumbers = (text: string) =>
  text.split('\n').flatMap((line, index) => (index ? ['\n', lineNumber(), line] : [line]))

/** A text field over its own coloured copy. */
export function Editor({
  text,
  language,
  label,
  placeholder,
  hasLineNumbers,
  error,
  onChange,
  onRun,
  choicesAt,
}: Props) {
  const field = useRef<HTMLTextAreaElement>(null)
  const copy = useRef<HTMLPreElement>(null)
  const asking = useRef<AbortController | undefined>(undefined)
  const [open, setOpen] = useState<Choices & { left: number; top: number }>()
  // Until an arrow key selects a choice, this is -1 and Enter begins a new line.
  const [chosen, setChosen] = useState(-1)

  const close = () => {
    asking.current?.abort()
    setOpen(undefined)
  }
  useEffect(() => close, [])

  const look = async (afterMs: number) => {
    close()
    const own = (asking.current = new AbortController())
    await new Promise((resolve) => setTimeout(resolve, afterMs))
    const { value, selectionStart, selectionEnd } = field.current ?? {}
    if (own.signal.aborted || value === undefined || selectionStart !== selectionEnd) return
    const found = await choicesAt(value, selectionStart!)
    if (own.signal.aborted || !found?.choices.length) return
    const { left, top } = placeOf(copy.current!, found.from)
    setOpen({ ...found, left: Math.max(0, Math.min(left, copy.current!.clientWidth - 240)), top })
    setChosen(-1)
  }
  const take = (choice: string) => {
    field.current!.focus()
    field.current!.setSelectionRange(open!.from, open!.to)
    // The only way to insert that the browser can undo.
    document.execCommand('insertText', false, choice)
    if (choice.endsWith('()'))
      field.current!.setSelectionRange(open!.from + choice.length - 1, open!.from + choice.length - 1)
    close()
  }
  const press = (event: KeyboardEvent) => {
    if (event.isComposing) return
    // The choices replace the text at which the cursor stood.
    if (CURSOR_KEYS.includes(event.key)) return close()
    const choices = open?.choices
    if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) {
      close()
      onRun()
    } else if (event.key === ' ' && event.ctrlKey) void look(0)
    else if (choices && event.key === 'ArrowDown') setChosen((chosen + 1) % choices.length)
    else if (choices && event.key === 'ArrowUp') setChosen((Math.max(chosen, 0) + choices.length - 1) % choices.length)
    else if (event.key === 'ArrowDown' || event.key === 'ArrowUp') return close()
    else if (choices && event.key === 'Escape') close()
    else if (choices && event.key === 'Tab' && !event.shiftKey) take(choices[Math.max(chosen, 0)]!)
    else if (choices?.[chosen] && event.key === 'Enter') take(choices[chosen])
    else return
    event.preventDefault()
  }
  const input = (event: InputEvent) => {
    onChange(field.current!.value)
    if (event.inputType !== 'insertText' || event.data === ' ') close()
    if (event.inputType.startsWith('insertText') || event.inputType.startsWith('deleteContent')) void look(REST_MS)
  }
  return (
    <div class={hasLineNumbers ? 'editor numbered' : 'editor'}>
      <pre ref={copy} aria-hidden="true">
        {hasLineNumbers && lineNumber()}
        {highlighted(text, language).map((token) => (
          <span key={token.from} class={token.from === error?.from ? `${token.kind} error-marker` : token.kind}>
            {hasLineNumbers ? withLineNumbers(token.text) : token.text}
          </span>
        ))}
        {'\n'}
      </pre>
      <textarea
        ref={field}
        value={text}
        aria-label={label}
        aria-invalid={error ? true : undefined}
        title={error?.message}
        placeholder={placeholder}
        spellcheck={false}
        autocapitalize="off"
        autocomplete="off"
        aria-autocomplete="list"
        aria-controls={open && 'choices'}
        aria-activedescendant={open && chosen >= 0 ? `choice-${chosen}` : undefined}
        onInput={input}
        onKeyDown={press}
        onBlur={close}
        onClick={close}
      />
      {open && <List {...open} chosen={chosen} onTake={take} />}
    </div>
  )
}

interface ListProps extends Choices {
  left: number
  top: number
  chosen: number
  onTake(choice: string): void
}

function List({ choices, left, top, chosen, onTake }: ListProps) {
  const list = useRef<HTMLUListElement>(null)
  useLayoutEffect(() => list.current!.children[chosen]?.scrollIntoView({ block: 'nearest' }), [chosen])
  return (
    <ul
      ref={list}
      id="choices"
      class="choices"
      role="listbox"
      aria-label="Completions"
      style={{ left: px(left), top: px(top) }}
    >
      {choices.map((choice, at) => (
        <li
          key={choice}
          id={`choice-${at}`}
          role="option"
          aria-selected={at === chosen}
          // Before the field loses the focus.
          onMouseDown={(event) => (event.preventDefault(), onTake(choice))}
        >
          {choice}
        </li>
      ))}
    </ul>
  )
}
