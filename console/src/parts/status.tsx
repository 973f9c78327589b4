import type { JSX } from 'preact'
import type { Status } from '../status'

export function StatusCell({ status }: { status: Status | undefined }): JSX.Element | null {
  if (!status) return null
  return (
    <>
      <span class={status.tone}>{status.text}</span>
      {status.details?.map((detail) => detail && <small key={detail}>{detail}</small>)}
    </>
  )
}
