/** A thread of `search.ts`: runs the stretches of seeds that it is sent, and answers each. */
import '../../src/with-resolvers.ts'
import { parentPort, workerData } from 'node:worker_threads'
import type { Stretch } from '../support/stretch-ledger.ts'
import type { Job, StretchResult } from './search.ts'

const { module, settings } = workerData as Job
const { runStretch } = (await import(module)) as {
  runStretch: (stretch: Stretch, settings: unknown) => StretchResult<unknown>
}

parentPort?.on('message', (stretch: Stretch) => {
  // oxlint-disable-next-line unicorn/require-post-message-target-origin -- of a thread, which has no origin
  parentPort?.postMessage(runStretch(stretch, settings))
})
