/** Which owners, groups and modes a file with a secret may have. */
import assert from 'node:assert/strict'
import { isPrivate } from '../../../src/config/secret-file.ts'

describe('a file with a secret, for a process in the group 2000,', () => {
  for (const [reader, uid, gid, mode, expected] of [
    [1000, 1000, 1000, 0o600, true],
    [1000, 0, 2000, 0o440, true],
    [1000, 0, 2000, 0o640, true],
    [0, 0, 2000, 0o440, true],
    [0, 0, 2000, 0o640, false],
    [0, 0, 100, 0o440, false],
    [1000, 0, 2000, 0o660, false],
    [1000, 0, 2000, 0o444, false],
    [1000, 1000, 2000, 0o440, false],
    [1000, 1001, 2000, 0o440, false],
  ] as const) {
    const verdict = expected ? 'private' : 'refused'
    it(`of ${uid}:${gid} with mode ${mode.toString(8)} is ${verdict} for user ${reader}`, () => {
      assert.equal(isPrivate({ uid, gid, mode }, { uid: reader, groups: [2000] }), expected)
    })
  }
})
