/** Asks the node how it would import a file with the user's settings. */
import { type Destination, type DryRun, dryRun, type ImportParameters, type Source } from '../server/import'
import { openQuestions, type Question } from './questions'
import { detectionParameters, importParameters, type Settings } from './settings'

export interface Preview extends DryRun {
  /** The parameters that gave this preview. An import with them writes what it shows. */
  parameters: ImportParameters
  /** Nothing may be written while there are any. */
  questions: Question[]
}

/** The latest detection for each source, so that a click on a column uploads the file once rather than twice. */
const detections = new WeakMap<Source, { key: string; run: DryRun }>()

/** Only an admin may leave `destination` undefined. */
export async function loadPreview(
  source: Source,
  settings: Settings,
  destination: Destination | undefined,
  signal: AbortSignal,
): Promise<Preview> {
  const detection = detectionParameters(settings)
  const key = JSON.stringify([detection, destination])
  const cached = detections.get(source)
  const run = cached?.key === key ? cached.run : await dryRun(source, detection, destination, signal)
  detections.set(source, { key, run })
  const parameters = run.table ? importParameters(run.table, settings) : detection
  const isSame = JSON.stringify([parameters, destination]) === key
  const chosen = isSame ? run : await dryRun(source, parameters, destination, signal)
  const questions = run.table && chosen.table ? openQuestions(run.table, chosen.table, settings) : []
  return { ...chosen, parameters, questions }
}
