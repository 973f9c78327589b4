import { useRef, useState } from 'preact/hooks'
import { useSession } from '../server/access'
import { clientUrl } from '../server/request'
import { word } from '../shell'

/** The options with which a command reaches this node as the signed-in user. */
export function useCommandOptions(): string {
  const user = useSession().session?.user
  return `--url ${word(clientUrl())}${user ? ` --user ${word(user)}` : ''}`
}

/** Pages without TLS have no clipboard of their own, but may copy what is selected. */
function copy(element: HTMLElement) {
  getSelection()?.selectAllChildren(element)
  return document.execCommand('copy')
}

/** A text to copy. */
export function Command({ text }: { text: string }) {
  const code = useRef<HTMLElement>(null)
  const [isCopied, setCopied] = useState(false)
  return (
    <div class="command">
      <pre>
        <code ref={code}>{text}</code>
      </pre>
      <button type="button" onClick={() => setCopied(copy(code.current!))}>
        {isCopied ? 'Copied' : 'Copy'}
      </button>
    </div>
  )
}
