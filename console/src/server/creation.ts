/** The node gives each new dashboard or task an id of its own, so a repeated request would make a second one. */
import { RequestError } from './request-error'

/** After any other failure, the node may have carried out the request. */
const isRefusal = (error: unknown): boolean =>
  error instanceof RequestError && error.status >= 400 && error.status < 500

/**
 * Makes it safe to call `create` again with the same input. A call joins one that is still running. After a call with an
 * unknown outcome, the next one first asks `find` whether the node has the result already.
 */
export function withoutDuplicates<Input, Created>(
  create: (input: Input) => Promise<Created>,
  find: (input: Input) => Promise<Created | undefined>,
): (input: Input) => Promise<Created> {
  const running = new Map<string, Promise<Created>>()
  const unanswered = new Set<string>()

  const attempt = async (input: Input, key: string): Promise<Created> => {
    const found = unanswered.has(key) ? await find(input) : undefined
    try {
      const created = found ?? (await create(input))
      unanswered.delete(key)
      return created
    } catch (error) {
      if (isRefusal(error)) throw error

      unanswered.add(key)
      const advice = 'It may have been saved anyway. If you try again without a change, it is not saved twice.'
      throw new Error(`${(error as Error).message.replace(/[^.?!]$/, '$&.')} ${advice}`, { cause: error })
    }
  }

  return (input) => {
    const key = JSON.stringify(input)
    const result = running.get(key) ?? attempt(input, key).finally(() => running.delete(key))
    running.set(key, result)
    return result
  }
}
