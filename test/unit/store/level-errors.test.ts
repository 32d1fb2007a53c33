/**
 * The error that an operator sees when LevelDB fails. The advice depends on the cause, which only
 * the message text reveals.
 */
import assert from 'node:assert/strict'
import type { HearsayError } from '../../../src/errors.ts'
import { commitFailedError, openFailedError } from '../../../src/store/level-errors.ts'

const AT = '/var/lib/hearsay/store'

/** As classic-level throws it. */
function failure(text: string, code = 'LEVEL_IO_ERROR'): Error {
  const cause = Object.assign(new Error(text), { code })
  return Object.assign(new Error('Database failed to open', { cause }), {
    code: 'LEVEL_DATABASE_NOT_OPEN',
  })
}

/** The text of LevelDB, and what the operator is told about it. */
const OPENING: [text: string, code: HearsayError['code'], advice: RegExp, levelCode?: string][] = [
  ['CURRENT: checksum mismatch', 'STORE_DAMAGED', /is damaged.*Move .* away/, 'LEVEL_CORRUPTION'],
  ['000005.ldb: No such file or directory', 'STORE_DAMAGED', /is damaged.*Move .* away/],
  ['LOCK: already held by process', 'DATA_DIR_LOCKED', /in use by another process/, 'LEVEL_LOCKED'],
  ['LOCK: No locks available', 'DATA_DIR_UNUSABLE', /without file locks.*local/, 'LEVEL_LOCKED'],
  ['000007.log: No space left on device', 'STORE_FAILED', /disk is full.*free some space/],
  ['CURRENT: Permission denied', 'DATA_DIR_UNUSABLE', /run it as the user that owns the files/],
  ['MANIFEST-3: Operation not permitted', 'DATA_DIR_UNUSABLE', /run it as the user that owns/],
  ['LOCK: Read-only file system', 'DATA_DIR_UNUSABLE', /Check its path, the file system/],
  ['000009.ldb: Too many open files', 'DATA_DIR_UNUSABLE', /Check .* the limits/],
  ['000009.log: Operation not supported', 'STORE_FAILED', /check the disk/],
  ['000009.log: Input/output error', 'STORE_FAILED', /check the disk/],
]

describe('a LevelDB error', () => {
  for (const [text, code, advice, levelCode] of OPENING) {
    it(`on open is reported as ${code}, with advice, for the message "${text}"`, () => {
      const thrown = failure(text, levelCode)
      const error = openFailedError(AT, thrown)
      assert.equal(error.cause, thrown)
      assert.equal(error.code, code)
      assert.match(error.message, advice)
      assert.ok(error.message.includes(AT), error.message)
    })
  }

  it('on commit reports a full disk, or else the underlying cause', () => {
    const full = commitFailedError(AT, failure('000007.log: No space left on device'))
    assert.equal(full.code, 'STORE_FAILED')
    assert.match(full.message, /No space left on device; the disk is full: free some space/)
    const broken = commitFailedError(AT, failure('000007.log: Input/output error'))
    assert.match(broken.message, /Input\/output error; check the disk and the kernel log/)
    assert.ok(broken.message.includes(AT), broken.message)
  })
})
