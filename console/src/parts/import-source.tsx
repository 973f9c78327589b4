import type { JSX } from 'preact'
import { useLayoutEffect, useState } from 'preact/hooks'
import { useDraft } from '../drafts'
import { newSource, type Source } from '../server/import'
import { Problem } from './problem'

/** Files up to this size are copied, so that a change on disk cannot come between the preview and the import. */
const MAX_COPY_BYTES = 64 << 20

async function readFile(files: File[]): Promise<Source> {
  const [file] = files
  if (!file || files.length > 1) throw new Error('Import one file at a time.')
  if (file.size > MAX_COPY_BYTES) return newSource(file.name, file)
  const content = await file.arrayBuffer().catch(() => {
    throw new Error(`${file.name} cannot be read. If it is a folder, choose a file in it.`)
  })
  if (!content.byteLength) throw new Error(`${file.name} is empty.`)
  return newSource(file.name, new Blob([content]))
}

/** Accepts files anywhere in the window; a near miss would make the browser leave the page. True during a drag. */
function useFileDrop(onDrop: (files: File[]) => void): boolean {
  const [isDragging, setDragging] = useState(false)
  useLayoutEffect(() => {
    const handle = (event: DragEvent): void => {
      if (!event.dataTransfer?.types.includes('Files')) return
      event.preventDefault()
      setDragging(event.type === 'dragover')
      if (event.type === 'drop') onDrop([...event.dataTransfer.files])
    }
    const types = ['dragover', 'dragleave', 'drop'] as const
    for (const type of types) addEventListener(type, handle)
    return () => {
      for (const type of types) removeEventListener(type, handle)
    }
  })
  return isDragging
}

interface Props {
  source: Source | undefined
  onChange(source: Source | undefined): void
}

/** Takes a file or typed points. */
export function SourcePicker({ source, onChange }: Props): JSX.Element {
  const [text, setText] = useDraft('write.text', '')
  const [error, setError] = useState<Error>()
  const choose = (chosen: Source | undefined, failure?: Error): void => {
    setError(failure)
    onChange(chosen)
  }
  const chooseText = (typed: string, failure?: Error): void => {
    setText(typed)
    choose(typed.trim() ? newSource('', new Blob([typed])) : undefined, failure)
  }
  const chooseFiles = (files: File[]): void =>
    void readFile(files).then(choose, (failure: Error) => chooseText(text, failure))
  const isDragging = useFileDrop(chooseFiles)
  const onPick = ({ currentTarget: input }: { currentTarget: HTMLInputElement }): void => {
    if (input.files?.length) chooseFiles([...input.files])
    // Otherwise, choosing the same file after editing it would not count as a change.
    input.value = ''
  }
  return (
    <>
      <div class={`drop ${isDragging ? 'over' : ''}`}>
        <label class="button">
          Choose a file
          <input class="hidden" type="file" onChange={onPick} />
        </label>
        {source?.fileName ? (
          <>
            <strong>{source.fileName}</strong>
            <button type="button" onClick={() => chooseText(text)}>
              Close file
            </button>
          </>
        ) : (
          <>
            <span>or drop it here: an Excel workbook, CSV or line protocol, optionally gzipped</span>
            <textarea
              aria-label="Line protocol"
              placeholder="Or type points: weather,city=Oslo temperature=3.5"
              spellcheck={false}
              value={text}
              onInput={(event) => chooseText(event.currentTarget.value)}
            />
          </>
        )}
      </div>
      <Problem error={error} />
    </>
  )
}
