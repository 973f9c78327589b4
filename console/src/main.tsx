import { render } from 'preact'
import { App } from './app'
import { watchSession } from './server/access'

watchSession()
render(<App />, document.body)
