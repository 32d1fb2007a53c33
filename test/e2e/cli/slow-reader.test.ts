/** A program that exits with 0 has handed all its output to the kernel, however slow its reader is. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'

import { finished } from '../../harness/cli.ts'

/** Of a pipe on Linux. */
const PIPE_BYTES = 65_536

/** The reader begins only after a program that does not wait for it would have exited. */
async function behindFullPipe(command: string): Promise<string> {
  const script = `(head -c ${PIPE_BYTES} /dev/zero; "$0" bin/${command} 2>&1) | (sleep 1.5; cat)`
  const { bytes } = await finished(spawn('/bin/sh', ['-c', script, process.execPath]))
  return bytes.subarray(PIPE_BYTES).toString()
}

describe('a reader whose pipe is full', () => {
  it('gets the last results and errors of both programs', async () => {
    const commands = ['hearsay --version', 'hearsayd --version', 'hearsay --no', 'hearsayd --no']
    const [version, daemonVersion, error, daemonError] = await Promise.all(
      commands.map(behindFullPipe),
    )
    for (const text of [version, daemonVersion]) assert.match(text!, /\d+\.\d+\.\d+/)
    for (const text of [error, daemonError]) assert.match(text!, /--no/)
  })
})
