/** Hides the user and the password of the URLs in a text, and their secret parameters. */
export function withoutCredentials(text: string): string {
  return text.replace(/([?&](?:p|password|token)=)[^&]*/g, '$1[REDACTED]').replace(/:\/\/.*@/s, '://[REDACTED]@')
}
