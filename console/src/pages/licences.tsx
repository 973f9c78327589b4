import { Page } from '../parts/page'

/** Put in by the build: the licence of each package that is part of the page. */
declare const LICENCES: Record<string, string>

export function Licences() {
  return (
    <Page title="Licences">
      <p>HyperbyteDB is under the Apache Licence 2.0. The console includes these third-party packages:</p>
      {Object.entries(LICENCES).map(([name, text]) => (
        <section key={name}>
          <h2>{name}</h2>
          <pre class="licence">{text}</pre>
        </section>
      ))}
    </Page>
  )
}
