import type { ComponentChildren } from 'preact'

/** The node's messages put commands between backticks. */
export const withCommands = (text: string): ComponentChildren =>
  text.split('`').map((part, index) => (index % 2 ? <code key={part}>{part}</code> : part))
