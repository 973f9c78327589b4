import { h } from 'preact'
import { useEffect } from 'preact/hooks'
import { pageOf } from './pages'
import { Health, OpenToAll } from './parts/banners'
import { ChangeDialog } from './parts/change'
import { Navigation } from './parts/navigation'
import { PageGuard } from './parts/page-guard'
import { SignInDialog } from './parts/sign-in'
import { LastWarnings } from './parts/warnings'
import { route } from './route'
import { useShared } from './shared'

export function App() {
  const { page, parameters } = useShared(route)
  const [id, title, component, requirement] = pageOf(page)
  useEffect(() => {
    document.title = `${title} · HyperbyteDB ${location.host}`
  }, [title])
  return (
    <>
      <a
        class="skip"
        href="#main"
        onClick={(event) => (event.preventDefault(), document.getElementById('main')!.focus())}
      >
        Skip to the page
      </a>
      <Navigation current={id} />
      <main id="main" tabIndex={-1}>
        {id !== 'overview' && <OpenToAll />}
        <Health />
        <LastWarnings />
        <PageGuard title={title} requirement={requirement}>
          {h(component, { key: id, parameters })}
        </PageGuard>
      </main>
      <ChangeDialog />
      <SignInDialog />
    </>
  )
}
