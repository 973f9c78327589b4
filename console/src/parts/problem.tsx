export function Problem({ error }: { error: Error | undefined }) {
  if (!error) return null
  return (
    <div class="problem" role="alert">
      <p>{error.message}</p>
    </div>
  )
}
