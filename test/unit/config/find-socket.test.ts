/** Which socket a command chooses. Nothing connects to it here. */
import assert from 'node:assert/strict'

import { systemSocket } from '../../../src/config/config.ts'
import { describePathProblem } from '../../../src/config/environment.ts'
import { findSocket } from '../../../src/config/find-socket.ts'
import { pretendFiles, useReplacements } from '../../harness/replacements.ts'

const user = { env: {}, root: false, home: '/home/ann', hostname: 'a', platform: 'linux' }
const OWN = '/home/ann/.local/state/hearsay/hearsay.sock'
const SYSTEM = '/run/hearsay/hearsay.sock'

describe("the CLI's socket path", () => {
  const replace = useReplacements()
  const found = (env: Record<string, string>, named?: string) =>
    findSocket({ ...user, env }, named).path

  it('comes from --socket, then HEARSAY_SOCKET, then HEARSAY_DATA', () => {
    const env = { HEARSAY_SOCKET: '/variable', HEARSAY_DATA: '/data' }
    assert.equal(found(env, '/flag'), '/flag')
    assert.equal(found(env), '/variable')
    assert.equal(found({ ...env, HEARSAY_SOCKET: '' }), '/data/hearsay.sock')
    assert.throws(() => found(env, ''), { code: 'BAD_ARGUMENT', message: /the path is empty/ })
  })

  it('comes from --socket, else from --data, else from the environment', () => {
    const at = { ...user, env: { HEARSAY_SOCKET: '/variable' } }
    assert.equal(findSocket(at, undefined, '/b').path, '/b/hearsay.sock')
    assert.equal(findSocket(at, '/flag', '/b').path, '/flag')
    assert.throws(() => findSocket(at, undefined, ''), { message: /--data: the path is empty/ })
  })

  it("is the system socket only if that exists and the user's own does not", () => {
    const among = (...there: string[]) => {
      pretendFiles(replace, { [OWN]: there.includes(OWN), [SYSTEM]: there.includes(SYSTEM) })
      return findSocket(user, undefined)
    }
    assert.deepEqual(among(SYSTEM), { path: SYSTEM, others: [OWN] })
    assert.deepEqual(among(SYSTEM, OWN), { path: OWN, others: [SYSTEM] })
    assert.deepEqual(among(), { path: OWN, others: [SYSTEM] })
  })

  it('is under /var/run on systems other than Linux', () => {
    assert.equal(systemSocket({ ...user, platform: 'darwin' }), `/var${SYSTEM}`)
  })

  it('may end with a space only if a file with that exact name exists', () => {
    pretendFiles(replace, { '/there ': true, '/absent ': false })
    assert.equal(found({ HEARSAY_SOCKET: '/there ' }), '/there ')
    assert.throws(() => found({ HEARSAY_SOCKET: '/absent ' }), {
      code: 'BAD_CONFIG',
      message: /there is a space/,
    })
  })

  it('may contain quotation marks, but is rejected if enclosed in them', () => {
    for (const path of ['"', '"a', `"a'`, '/a/'])
      assert.equal(describePathProblem(path), undefined, path)
    for (const path of ['"a"', "'a'"])
      assert.match(describePathProblem(path) ?? '', /quotation marks/, path)
  })
})
