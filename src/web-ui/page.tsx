import { render } from 'preact'
import { exchangeUrlTokenForSession } from './access.ts'
import { App } from './app.tsx'

void exchangeUrlTokenForSession().then(() => render(<App />, document.body))
