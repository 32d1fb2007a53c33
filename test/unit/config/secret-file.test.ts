/** Which owners, groups and modes a file with a secret may have. */
import assert from 'node:assert/strict'
import { isPrivate } from '../../../src/config/secret-file.ts'

describe('the permission check of a secret file', () => {
  for (const [reader, uid, gid, mode, expected] of [
    [1000, 1000, 1000, 0o600, true],
    [1000, 0, 2000, 0o440, true],
    [1000, 0, 2000, 0o640, true],
    [0, 0, 2000, 0o440, true],
    // A credential of systemd.
    [1000, 0, 0, 0o440, true],
    [1000, 0, 0, 0o460, false],
    [1000, 1001, 0, 0o440, false],
    [0, 0, 2000, 0o640, false],
    [0, 0, 100, 0o440, false],
    [1000, 0, 2000, 0o660, false],
    [1000, 0, 2000, 0o444, false],
    [1000, 1000, 2000, 0o440, false],
    [1000, 1001, 2000, 0o440, false],
  ] as const) {
    const verdict = expected ? 'accepts' : 'rejects'
    it(`${verdict} mode ${mode.toString(8)} and owner ${uid}:${gid} for a process running as ${reader}:2000`, () => {
      assert.equal(isPrivate({ uid, gid, mode }, { uid: reader, groups: [2000] }), expected)
    })
  }
})
