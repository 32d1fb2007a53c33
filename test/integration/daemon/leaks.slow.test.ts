/** A daemon that serves many requests leaks no objects. */
import { execFile } from 'node:child_process'
import path from 'node:path'
import { promisify } from 'node:util'

const TIMEOUT_MS = 300_000

describe('a daemon', function () {
  this.timeout(TIMEOUT_MS)

  // In a process of its own: what earlier test files leave in a worker makes each count slow and unsteady.
  it('leaks no objects over many requests', async () => {
    const probe = path.join(import.meta.dirname, 'leak-probe.js')
    await promisify(execFile)(process.execPath, [probe], { timeout: TIMEOUT_MS })
  })
})
