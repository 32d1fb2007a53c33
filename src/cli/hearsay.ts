/** `hearsay`: the command line for the daemon on the same machine. */

import { flushOutput } from './output/flush.ts'
import { exitOnBrokenPipe } from '../terminal/output.ts'
import { run } from './run.ts'

exitOnBrokenPipe()
const code = await run(process.argv.slice(2))
await flushOutput()
// Does not wait for the end of the input, because nothing reads it any more.
process.exit(code)
