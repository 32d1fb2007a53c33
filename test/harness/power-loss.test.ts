import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { PowerLoss } from './power-loss.ts'
import { Seeded } from './seeded.ts'

describe('the model of a disk', () => {
  let root: string
  beforeEach(() => (root = mkdtempSync(path.join(tmpdir(), 'hearsay-power-'))))
  afterEach(() => rmSync(root, { recursive: true, force: true }))

  /** The names that any of several power losses leaves after a trace of one call. */
  function namesAfter(call: string): string[] {
    const power = new PowerLoss(root)
    power.take(`7 ${call.replaceAll('~', root)}`)
    const names = Array.from({ length: 20 }, (_, seed) => {
      power.lose(new Seeded(seed, 'loss'))
      return readdirSync(root)
    })
    return [...new Set(names.flat())]
  }

  it('may keep the effect of an unfinished call', () => {
    assert.deepEqual(namesAfter('mkdir("~/a", 0700 <unfinished ...>'), ['a'])
  })

  it('may keep the effect of a last call whose result is garbled', () => {
    assert.deepEqual(namesAfter('mkdir("~/a", 0700) = -1 (errno 18446744073709551615)'), ['a'])
  })

  for (const call of [
    'mkdir("~/a/b", 0700 <unfinished ...>',
    'rename("~/LOG", "~/LOG.old" <unfinished ...>',
    'unlink("~/a/b" <unfinished ...>',
    'openat(AT_FDCWD</>, "~/a/b", O_WRONLY|O_CREAT, 0600 <unfinished ...>',
    'openat(AT_FDCWD</>, "~/a", O_RDWR <unfinished ...>',
    'mkdir("~/a/b", 0700) = -1 ENOENT (No such file or directory)',
    'mkdir("~/a", 0700) = -1 ENOSPC (No space left on device)',
  ]) {
    it(`gives no effect to ${call}`, () => assert.deepEqual(namesAfter(call), []))
  }
})
