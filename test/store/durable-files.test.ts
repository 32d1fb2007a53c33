/** What each function for small files has written is there after a loss of power. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { PowerLoss, traced } from '../support/power-loss.ts'
import { Seeded } from '../support/seeded.ts'
import { needsStrace } from '../support/strace.ts'

const LOSSES = 20
const MODULE = new URL('../../src/store/durable-files.js', import.meta.url).href

/** Each writes in a directory of its own, because a sync of that directory is for all names in it. */
const WRITES: Record<string, string> = {
  writeFileAtomic: "await files.writeFileAtomic(at + '/file', 'text', 0o600)",
  appendDurably:
    "for (const part of ['te', 'xt']) await files.appendDurably(at + '/file', part, 0o600)",
  makeDirectory: "await files.makeDirectory(at + '/one/two', 0o700)",
}

describe('files that survive a loss of power', function () {
  this.timeout(60_000)
  let directory: string

  before(() => {
    directory = mkdtempSync(path.join(tmpdir(), 'hearsay-durable-'))
  })
  after(() => rmSync(directory, { recursive: true }))

  for (const [name, script] of Object.entries(WRITES)) {
    it(name, function () {
      needsStrace(this)
      const at = path.join(directory, name)
      mkdirSync(at)
      const power = new PowerLoss(at)
      const trace = path.join(directory, `${name}.trace`)
      const [strace, ...options] = traced(trace).filter((one) => one !== '-D')
      const code = `const files = await import('${MODULE}'); const at = ${JSON.stringify(at)}; ${script}`
      const run = [...options, process.execPath, '--input-type=module', '-e', code]
      const ran = spawnSync(strace!, run, { encoding: 'utf8' })
      assert.equal(ran.status, 0, ran.stderr)
      power.take(readFileSync(trace, 'latin1'))
      assert.deepEqual(power.differences(), [], 'the model of the disk is not what is on the disk')
      for (let seed = 0; seed < LOSSES; seed++) {
        power.lose(new Seeded(seed, name))
        if (name === 'makeDirectory') assert.ok(existsSync(path.join(at, 'one/two')))
        else assert.equal(readFileSync(path.join(at, 'file'), 'utf8'), 'text')
      }
    })
  }
})
