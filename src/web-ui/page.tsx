import { render } from 'preact'
import { exchangeLinkToken } from './access.ts'
import { App } from './app.tsx'

void exchangeLinkToken().then(() => render(<App />, document.body))
