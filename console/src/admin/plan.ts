/** The statements that a form would run. */
export interface Change {
  statement: string
  /** Shown instead of a statement that contains a password. */
  redacted?: string
  /** Consequences that the statement does not make obvious. */
  warnings?: string[]
  /** Whether it deletes something. */
  isDestructive?: boolean
  /** Whether it may cut off tokens or jobs, or hide points. The node is then asked before the user can confirm. */
  hasSideEffects?: boolean
  /** Makes a change that InfluxQL cannot express. `statement` then only describes its request. */
  send?(): Promise<unknown>
}

/** A change, or the reason why the form's input does not make one. */
export type Plan = Change | { problem: string }

/** Spaces at the ends of a name would be invisible wherever the name is shown. */
export function blankNameProblem(name: string): string | undefined {
  if (!name.trim()) return 'Enter a name.'
  return name === name.trim() ? undefined : 'Remove the space at the start or end of the name.'
}
