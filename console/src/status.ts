/** A table cell that reports a state. Only what is known to be fine has the tone `good`. */
export interface Status {
  text: string
  tone?: 'good' | 'doubtful' | 'bad' | 'faint'
  /** Lines of small print below the text. Empty ones are left out. */
  details?: (string | false | null | undefined)[]
}

export const UNKNOWN: Status = { text: 'unknown', tone: 'doubtful' }
