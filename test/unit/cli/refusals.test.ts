/** Invalid or conflicting arguments are rejected before any request or write. */
import assert from 'node:assert/strict'
import { program } from '../../../src/cli/program.ts'

const PEER = '12D3KooWEG6WPEnFL4Mgu44Kw7rPg2Te3bmgFq6zGhkv8DJfr8CD'

describe('hearsay rejects', () => {
  const cases: [line: string, why: RegExp][] = [
    ['remove', /name one daemon, or say --away/],
    [`remove ${PEER} --away 7d`, /name one daemon, or say --away/],
    ['remove --away 7', /--away: expected a duration/],
    ['allow add', /name a peer, or use --connected/],
    ['put k v --timeout 1s', /--timeout: works only with --wait/],
    ['put k v --wait 0', /--wait: expected an integer from 1/],
    ['put k v --wait 9999999', /--wait: /],
    ['del a b --version-token x', /--version-token: a token belongs to one key/],
    ['get k --timeout 1s', /--timeout: works only with --after or --max-staleness/],
    ['del k --timeout 1s', /--timeout: works only with --wait/],
    ['list --database 16', /--database: expected a number from 0 to 15/],
    ['watch --timeout 5', /--timeout: expected a duration/],
    ['web --port 65536', /--port: expected a number up to 65535/],
    ['restore nowhere --overwrite', /--overwrite goes with --revive/],
    ['converged --timeout soon', /--timeout/],
    ['converged --timeout 30', /--timeout: .*lacks a unit/],
    ['remove a --timeout 1s', /--timeout: works only with --revoke/],
    ['remove --revoke', /name what to revoke/],
    ['import - --from-line 0', /--from-line: expected an integer from 1/],
    ['hset h f 1 g', /the field g has no value/],
    ['incr n 1.5', /N: expected an integer/],
  ]
  for (const [line, why] of cases) {
    it(`the invalid arguments "${line.replace(PEER, 'PEER_ID')}"`, async () => {
      // If it is not refused, the command finds no daemon.
      const args = ['--socket', '/dev/null/none.sock', ...line.split(' ')]
      await assert.rejects(program().parseAsync(args, { from: 'user' }), {
        code: 'BAD_ARGUMENT',
        message: why,
      })
    })
  }

  it('a socket path whose parent is not a directory, with the error "there is no socket"', async () => {
    const args = ['--socket', '/dev/null/none.sock', 'id']
    await assert.rejects(program().parseAsync(args, { from: 'user' }), {
      code: 'NO_DAEMON',
      message: /there is no socket \/dev\/null\/none\.sock/,
    })
  })
})
