/** Asks the node how it would import a file with the user's settings. */
import { type Destination, type DryRun, dryRun, type ImportParameters, type Source } from '../server/import'
import { detectionParameters, importParameters, type Settings } from './settings'

export interface Preview extends DryRun {
  /** The parameters that gave this preview. An import with them writes what it shows. */
  parameters: ImportParameters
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
  if (JSON.stringify([parameters, destination]) === key) return { ...run, parameters }
  return { ...(await dryRun(source, parameters, destination, signal)), parameters }
}
