import type { JSX } from 'preact'

/** Lists the parts of a chart's query that an alert cannot follow. */
export function LeftOut({ parts }: { parts: string[] }): JSX.Element | null {
  if (!parts.length) return null
  return (
    <section class="verdict doubtful alert-left-out" aria-label="Left out">
      <p>The alert leaves out these parts of the chart’s query:</p>
      <ul>
        {parts.map((part) => (
          <li key={part}>
            <code>{part}</code>
          </li>
        ))}
      </ul>
      <p>
        It compares the stored points of one field. To watch a rate or a formula, let a task store that as a field
        first.
      </p>
    </section>
  )
}
