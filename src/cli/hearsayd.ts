/** `hearsayd`: the daemon as a program. */
import { useChildProcessResolver } from '../net/connect/lookup.ts'
import { setV8FlagsAfterStartup } from './hearsayd/engine-flags.ts'
import { runDaemon } from './hearsayd/run-daemon.ts'
import { flushOutput } from './output/flush.ts'

// The daemon must continue when its terminal or log reader closes.
for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined)
const endLookups = useChildProcessResolver()
const code = await runDaemon(setV8FlagsAfterStartup)
await endLookups()
await flushOutput()
process.exit(code)
