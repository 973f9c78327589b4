/** The queries of an open dashboard. It runs a few at a time, and only those whose answers somebody can see. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { hasStatus } from '../../server/request-error'
import type { Answer, QueryRequest } from './request'

/** A browser opens six connections to a node, and the rest of the page needs some of them. */
const RUNNING_MAX = 4

/** A cell, or the list of variables. */
export interface Viewer {
  /** Whether it is on the screen, or soon will be. */
  isNear: boolean
  redraw(): void
}

/** The latest answer to a request, if there has been one. */
export type AnswerOf = (request: QueryRequest) => Answer | undefined

interface Entry {
  request: QueryRequest
  viewers: Set<Viewer>
  answer?: Answer
  needsRun: boolean
  running?: AbortController
}

const keyOf = (request: QueryRequest): string => JSON.stringify(request)

/** The last result stays while the node is away, for example during a restart. */
function nextAnswer(previous: Answer | undefined, answer: Answer): Answer {
  const isAway = hasStatus(answer.error, 0) || hasStatus(answer.error, 503)
  return isAway && previous && !previous.error ? { ...previous, refreshError: answer.error } : answer
}

export class QueryQueue {
  private readonly entries = new Map<string, Entry>()
  private readonly waitingForEnd: (() => void)[] = []
  private isAdvanceDue = false

  constructor(private readonly run: (request: QueryRequest, signal: AbortSignal) => Promise<Answer>) {}

  readonly answerOf: AnswerOf = (request) => this.entries.get(keyOf(request))?.answer

  /** Keeps the answers to these requests until the returned function is called. Equal requests run once. */
  watch(requests: QueryRequest[], viewer: Viewer): () => void {
    const watched = requests.map((request) => {
      const entry = this.entries.get(keyOf(request)) ?? { request, viewers: new Set<Viewer>(), needsRun: true }
      this.entries.set(keyOf(request), entry)
      entry.viewers.add(viewer)
      return entry
    })
    this.advanceSoon()

    return () => {
      for (const entry of watched) entry.viewers.delete(viewer)
      this.advanceSoon()
    }
  }

  /** Runs all queries again, unless some are still running, and returns when none is. */
  refresh(): Promise<void> {
    if (this.runningCount() === 0) {
      for (const entry of this.entries.values()) entry.needsRun = true
    }

    this.advanceSoon()
    return new Promise((resolve) => this.waitingForEnd.push(resolve))
  }

  private runningCount(): number {
    return [...this.entries.values()].filter(({ running }) => running).length
  }

  /** A viewer that changes its requests first gives up all of them, and must not lose those that it keeps. */
  private advanceSoon(): void {
    if (this.isAdvanceDue) return

    this.isAdvanceDue = true
    queueMicrotask(() => {
      this.isAdvanceDue = false
      this.advance()
    })
  }

  private advance(): void {
    for (const [key, { viewers, running }] of this.entries) {
      if (viewers.size > 0) continue
      running?.abort()
      this.entries.delete(key)
    }

    const due = [...this.entries.values()].filter(
      ({ needsRun, running, viewers }) => needsRun && !running && [...viewers].some(({ isNear }) => isNear),
    )
    for (const entry of due.slice(0, RUNNING_MAX - this.runningCount())) void this.start(entry)

    if (this.runningCount() > 0) return
    for (const resolve of this.waitingForEnd.splice(0)) resolve()
  }

  private async start(entry: Entry): Promise<void> {
    entry.needsRun = false
    entry.running = new AbortController()
    entry.answer = nextAnswer(entry.answer, await this.run(entry.request, entry.running.signal))
    entry.running = undefined

    for (const viewer of entry.viewers) viewer.redraw()
    this.advanceSoon()
  }
}

/** Calls `compute` with the answers that there are, runs the requests that it asks for, and redraws when they end. */
export function useAnswers<T>(queue: QueryQueue, isNear: boolean, compute: (answerOf: AnswerOf) => T): T {
  const [, setTurn] = useState(0)
  const requests: QueryRequest[] = []
  const computed = compute((request) => {
    requests.push(request)
    return queue.answerOf(request)
  })

  const latest = useRef(requests)
  latest.current = requests
  useLayoutEffect(
    () => queue.watch(latest.current, { isNear, redraw: () => setTurn((turn) => turn + 1) }),
    [queue, isNear, JSON.stringify(requests)],
  )

  return computed
}
