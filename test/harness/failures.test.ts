/** What a maintainer reads when an assertion fails. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { PROJECT_ROOT } from './daemons.ts'
import { explain, makeSendable } from './failures.ts'

function messageOf(failing: () => void): string {
  try {
    failing()
    return 'it did not fail'
  } catch (error) {
    explain(error)
    return (error as Error).message
  }
}

describe('a failed assertion', () => {
  const peers = ['anna']

  it('says what was compared', () => {
    const message = messageOf(() => {
      assert.equal(peers.length, 5)
    })
    assert.match(message, /^assert\.equal\(peers\.length, 5\)\nExpected.*1 !== 5/s)
  })

  it('can be serialized even if it compared BigInts', () => {
    const error = new assert.AssertionError({ actual: 1n, expected: 5n, operator: 'strictEqual' })
    makeSendable(error)
    assert.doesNotThrow(() => JSON.stringify(error))
    assert.match(error.message, /1n !== 5n/)
  })

  it('keeps a custom message', () => {
    assert.match(
      messageOf(() => assert.equal(peers.length, 5, 'peers are missing')),
      /^peers are missing/,
    )
  })
})

describe('a crashed worker of mocha', () => {
  it('is reported with the file that it was running', () => {
    const dir = mkdtempSync(path.join(tmpdir(), 'hs-'))
    const file = path.join(dir, 'crash.cjs')
    writeFileSync(file, "it('dies', () => process.kill(process.pid, 'SIGKILL'))")
    const args = ['node_modules/mocha/bin/mocha.js', '--parallel', '--jobs', '2', file]
    const { stdout } = spawnSync(process.execPath, args, { cwd: PROJECT_ROOT, encoding: 'utf8' })
    rmSync(dir, { recursive: true })
    assert.match(stdout, /in \S+crash\.cjs: /)
  })
})
