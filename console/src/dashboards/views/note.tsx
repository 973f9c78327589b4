/** Shows Markdown as elements that are built from its tokens, so that nothing in a note can run or load anything. */
import { Lexer, type MarkedToken, type Token, type Tokens } from 'marked'
import { type ComponentChildren, h, type JSX } from 'preact'
import { useMemo } from 'preact/hooks'

const NAMED_CHARACTERS = new Map(Object.entries({ amp: '&', lt: '<', gt: '>', quot: '"', apos: "'", nbsp: '\u00a0' }))
const PLAIN_ELEMENTS = new Map(
  Object.entries({ paragraph: 'p', strong: 'strong', em: 'em', del: 'del', blockquote: 'blockquote', list_item: 'li' }),
)
/** The dashboard's name is the page's first heading, and its cells' names are the second ones. */
const FIRST_HEADING_LEVEL = 2

/** Replaces references such as `&amp;` and `&#176;`. */
function decoded(text: string): string {
  return text.replace(/&(?:(\w+)|#(\d{1,6})|#(x[\da-f]{1,5}));/gi, (reference, name, decimal, hex) =>
    name ? (NAMED_CHARACTERS.get(name) ?? reference) : String.fromCodePoint(Number(decimal ?? `0${hex}`)),
  )
}

function link(href: string, content: ComponentChildren): ComponentChildren {
  if (!/^https?:\/\//i.test(href)) return content
  return (
    <a href={decoded(href)} target="_blank" rel="noopener noreferrer">
      {content}
    </a>
  )
}

function table({ header, rows }: Tokens.Table): JSX.Element {
  const row = (cells: Tokens.TableCell[], name: string): JSX.Element =>
    h('tr', null, ...cells.map(({ tokens }) => h(name, null, ...elements(tokens))))

  return h(
    'table',
    null,
    h('thead', null, row(header, 'th')),
    h('tbody', null, ...rows.map((cells) => row(cells, 'td'))),
  )
}

function element(token: MarkedToken): ComponentChildren {
  const children = 'tokens' in token && token.tokens ? elements(token.tokens) : undefined
  const plainName = PLAIN_ELEMENTS.get(token.type)
  if (plainName) return h(plainName, null, children)

  switch (token.type) {
    case 'heading':
      return h(`h${Math.min(token.depth + FIRST_HEADING_LEVEL - 1, 6)}`, null, children)
    case 'list':
      return token.ordered ? (
        <ol start={Number(token.start)}>{elements(token.items)}</ol>
      ) : (
        <ul>{elements(token.items)}</ul>
      )
    case 'table':
      return table(token)
    case 'link':
      return link(token.href, children)
    case 'image':
      return link(token.href, token.text || token.href)
    case 'code':
      return <pre>{token.text}</pre>
    case 'codespan':
      return <code>{token.text}</code>
    case 'text':
      return children ?? decoded(token.text)
    case 'escape':
      return token.text
    case 'br':
    case 'hr':
      return h(token.type, null)
    case 'space':
    case 'def':
      return null
    default:
      return token.raw
  }
}

const elements = (tokens: Token[]): ComponentChildren[] => (tokens as MarkedToken[]).map(element)

export function Note({ text }: { text: string }): JSX.Element {
  const content = useMemo(() => elements(Lexer.lex(text)), [text])

  // A long note scrolls, which needs the keyboard focus.
  return h('div', { class: 'markdown', tabIndex: 0 }, content)
}
