import { render } from 'preact'
import { App } from './app'
import { DISPLAY_PAGE } from './display/address'
import { Display } from './display/page'
import { ignoreStrayClicks } from './double-click'
import { leavePage } from './parts/navigation'
import { route } from './route'
import { watchSession } from './server/access'
import { resumeSession } from './server/session'

const isDisplay = (): boolean => route.value.page === DISPLAY_PAGE

// A page is a display or a console for as long as it is loaded, so that neither sends the credentials of the other.
const beganAsDisplay = isDisplay()
route.listen(() => {
  if (isDisplay() !== beganAsDisplay) location.reload()
})

if (beganAsDisplay) {
  render(<Display />, document.body)
} else {
  resumeSession(leavePage)
  watchSession()
  ignoreStrayClicks()
  render(<App />, document.body)
}
