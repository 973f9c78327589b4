/** What the form knows about Telegraf's inputs that probe a server. */

/** Other inputs use this name for something else. */
export const RESULT_FIELD = 'result_code'

const TIMEOUT_ADVICE = `Watch “${RESULT_FIELD}”, which is above 0 if the probe has failed. A probe that times out writes no other numeric field, so an alert that compares another field misses the outage.`
const ERROR_PAGE_ADVICE = `An error such as 502 has the “${RESULT_FIELD}” 0, unless you set “response_status_code” in Telegraf.`

const ADVICE = new Map([
  ['http_response', `${TIMEOUT_ADVICE} ${ERROR_PAGE_ADVICE}`],
  ['net_response', TIMEOUT_ADVICE],
])

export const isProbe = (measurement: string): boolean => ADVICE.has(measurement)

/** What the owner of an alert on this measurement must know about its fields, if it is that of a probe. */
export const probeAdvice = (measurement: string): string | undefined => ADVICE.get(measurement)
