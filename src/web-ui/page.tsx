import { render } from 'preact'
import { enter } from './access.ts'
import { App } from './app.tsx'

void enter().then(() => render(<App />, document.body))
