/** A thread of `search.ts`: runs the ranges of seeds that it is sent, and responds to each. */
import { parentPort, workerData } from 'node:worker_threads'
import type { Stretch } from '../harness/stretch-ledger.ts'
import { runStretch } from './batch.ts'

parentPort?.on('message', (stretch: Stretch) => {
  // oxlint-disable-next-line unicorn/require-post-message-target-origin -- of a thread, which has no origin
  parentPort?.postMessage(runStretch(stretch, workerData as string[]))
})
