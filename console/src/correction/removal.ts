/** One removal of readings. It outlives its dialog and its chart, so that it can be undone later. */
import { counted } from '../format'
import { type Bucket, lookUp, runStep, type StepReport } from '../server/correction'
import { RequestError } from '../server/request'
import { Shared } from '../shared'
import { bucketText } from './listing'
import { type Counts, outcomeText } from './outcomes'
import { changedReadings, type Reading, stepOf } from './readings'

export interface RemovalState {
  text: string
  error?: Error
  isRunning?: boolean
  /** Whether the removal has failed, and no undo has been tried since. */
  canRepeat?: boolean
}

/** After any other failure, such as a timeout or a lost connection, the node may have run the step. */
const isRefusal = (error: unknown): boolean =>
  error instanceof RequestError && error.status >= 400 && error.status < 500

const countsOf = (readings: Reading[], report: StepReport): Counts => ({
  changed: changedReadings(readings, report).length,
  skipped: report.skipped.length,
  expired: report.expired.length,
})

export class Removal {
  readonly state = new Shared<RemovalState>({ text: '' })
  /** The readings that are gone, or may be. */
  restorable: Reading[] = []
  private readonly subject: string

  /** `onChange` is called whenever the stored values may have changed. */
  constructor(
    readonly bucket: Bucket,
    measurement: string,
    private readonly ticked: Reading[],
    private readonly onChange: () => void,
  ) {
    this.subject = `“${measurement}” in ${bucketText(bucket)}`
  }

  async remove(): Promise<void> {
    const all = `${counted(this.ticked.length, 'reading')} of ${this.subject}`
    this.state.value = { text: `Removing ${all}…`, isRunning: true }
    try {
      this.state.value = { text: outcomeText('Removed', await this.sendRemoval(), this.subject) }
    } catch (error) {
      const text = this.restorable.length
        ? `It is not known whether the node has removed ${all}. You can safely try again, or undo the removal.`
        : `The node has not removed ${all}.`
      this.state.value = { text, error: error as Error, canRepeat: true }
    }
    this.onChange()
  }

  async undo(): Promise<void> {
    const readings = this.restorable
    const all = `${counted(readings.length, 'reading')} of ${this.subject}`
    this.state.value = { text: `Restoring ${all}…`, isRunning: true }
    try {
      const report = await runStep(this.bucket, stepOf(readings, 'new'))
      this.restorable = []
      this.state.value = { text: outcomeText('Restored', countsOf(readings, report), this.subject) }
    } catch (error) {
      const text = isRefusal(error)
        ? `The node has refused to restore ${all}.`
        : `It is not known whether the node has restored ${all}. You can safely undo the removal again.`
      this.state.value = { text, error: error as Error }
    }
    this.onChange()
  }

  private async sendRemoval(): Promise<Counts> {
    // After an unknown outcome, a missing value may be the work of that attempt.
    const readings = this.restorable.length ? this.restorable : await this.storedReadings()
    const missing = this.ticked.length - readings.length
    if (!readings.length) return { changed: 0, skipped: 0, expired: 0, missing }

    try {
      const report = await runStep(this.bucket, stepOf(readings, 'old'))
      this.restorable = changedReadings(readings, report)
      return { ...countsOf(readings, report), missing }
    } catch (error) {
      if (!isRefusal(error)) this.restorable = readings
      throw error
    }
  }

  /** A step counts a missing value as removed, so the undo would bring back what somebody else has deleted. */
  private async storedReadings(): Promise<Reading[]> {
    const contents = await lookUp(this.bucket, stepOf(this.ticked, 'old'))
    return this.ticked.filter((_, index) => contents[index])
  }
}
