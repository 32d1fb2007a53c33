/** Which HTTP status each error code has, and what the log says of a failed request. */
import assert from 'node:assert/strict'
import { ERROR_CODES, HearsayError } from '../../../src/errors.ts'
import type { ErrorCode } from '../../../src/errors.ts'
import { silent } from '../../harness/control.ts'
import { describeOneMap } from '../../harness/each-map.ts'
import type { ControlSocket } from '../../harness/each-map.ts'
import { useReplacements } from '../../harness/replacements.ts'

/** Programs decide by them whether to try again, so they never change. */
const CODES_BY_STATUS: Record<number, readonly ErrorCode[]> = {
  // The request is wrong.
  400: [
    'BAD_REQUEST',
    'BAD_ARGUMENT',
    'BAD_IMPORT_LINE',
    'BAD_TEMPLATE',
    'BAD_TOKEN',
    'BAD_ADDRESS',
    'EMPTY_KEY',
    'RESERVED_KEY',
  ],
  401: ['UNAUTHORIZED'],
  403: ['READ_ONLY', 'NEEDS_SOCKET'],
  404: ['NOT_FOUND', 'UNKNOWN_PEER'],
  // It does not fit to what is there.
  409: [
    'TOO_MANY_SIBLINGS',
    'WRONG_KIND',
    'NOT_AN_INTEGER',
    'NOT_A_NUMBER',
    'INVALID_VALUE',
    'FIXED_TTL',
    'OUT_OF_RANGE',
    'NOT_CONVERGED',
    'ALLOW_LIST_NOT_IN_FORCE',
    'NO_ROSTER',
    'ROSTER_EXISTS',
    'ROSTER_FULL',
    'NO_ADMIN_KEY',
    'NOT_A_MEMBER',
    'BAD_KEY_FILE',
  ],
  410: ['VIEW_ENDED'],
  413: ['KEY_TOO_LARGE', 'VALUE_TOO_LARGE', 'WRITE_TOO_LARGE'],
  421: ['NO_SUCH_MAP'],
  // Another daemon refused, or did not answer in time.
  502: ['CONNECT_FAILED', 'WRONG_CLUSTER', 'OTHER_MAP', 'UNKNOWN_VERSION', 'PROTOCOL_VIOLATION'],
  504: ['TIMEOUT', 'TOO_FEW_PEERS', 'NOT_HERE_YET', 'TOO_STALE'],
  // To try again soon helps.
  503: [
    'OVERLOADED',
    'STOPPING',
    'NOT_READY',
    'CLOCK_NOT_SET',
    'BUSY',
    'PROGRAM_REPLACED',
    'WATCH_OVERFLOW',
  ],
  // Only an operator can help.
  507: ['STORE_FAILED', 'MEMORY_FULL'],
}

describeOneMap('control API: a failed request', (served) => {
  const replace = useReplacements()
  const logged: unknown[][] = []
  let control: ControlSocket

  beforeEach(async () => {
    logged.splice(0)
    control = await served.listen({
      log: { ...silent, error: (...line: unknown[]) => void logged.push(line) },
    })
  })

  async function fail(error: Error): Promise<{ status: number; code: string }> {
    replace(served.map, 'get', () => {
      throw error
    })
    const { status, body } = await control.raw('GET', '/v1/keys/some')
    return { status, code: (JSON.parse(body.toString()) as { code: string }).code }
  }

  it('has the HTTP status of its error code', async () => {
    for (const code of ERROR_CODES) {
      const status = Object.keys(CODES_BY_STATUS).find((one) =>
        CODES_BY_STATUS[Number(one)]?.includes(code),
      )
      const expected = { status: Number(status ?? 500), code }
      assert.deepEqual(await fail(new HearsayError(code, 'it failed')), expected)
    }
    assert.deepEqual(logged, [], 'a refusal is no matter for the log')
  })

  it('is logged with its cause if it is an internal error', async () => {
    const defect = new RangeError('nobody thought of this')
    assert.deepEqual(await fail(defect), { status: 500, code: 'DAEMON_FAILED' })
    assert.deepEqual(logged, [[{ err: defect }, 'control request failed']])
  })

  it('counts as a client error only if the HTTP framework gives it a 4xx status', async () => {
    const answers = []
    for (const statusCode of [399, 400, 499, 500]) {
      const { status, code } = await fail(Object.assign(new Error('no'), { statusCode }))
      answers.push(`${status} ${code}`)
    }
    assert.deepEqual(answers, [
      '500 DAEMON_FAILED',
      '400 BAD_REQUEST',
      '499 BAD_REQUEST',
      '500 DAEMON_FAILED',
    ])
  })
})
