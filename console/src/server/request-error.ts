/** An answer that is an error, or none at all (status 0). */
export class RequestError extends Error {
  constructor(
    readonly status: number,
    message: string,
    /** The response, if it is JSON. */
    readonly body?: unknown,
  ) {
    super(message)
  }
}

export const hasStatus = (error: unknown, status: number): error is RequestError =>
  error instanceof RequestError && error.status === status
