/** What a command prints if its daemon is slow, absent, or sends an unparsable response. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { Server } from 'node:http'
import { install } from '@sinonjs/fake-timers'
import type { Clock } from '@sinonjs/fake-timers'
import { withClient } from '../../../src/cli/command.ts'
import { connectionError } from '../../../src/control/client/http.ts'
import { VERSION_HEADER } from '../../../src/control/format/headers.ts'
import { VERSION } from '../../../src/version.ts'
import { prompt, said } from '../../harness/prompt.ts'
import { endpointOf } from '../../../src/control/client/endpoint.ts'

describe('a command', () => {
  const { file, replace, type, shows, showsPeople } = prompt()
  let server: Server | undefined

  async function serve(status: number, answer: () => object): Promise<void> {
    server = createServer((request, response) => {
      request.resume().on('end', () => {
        response.writeHead(status, { [VERSION_HEADER]: VERSION, connection: 'close' })
        response.end(JSON.stringify(answer()))
      })
    })
    await once(server.listen(file('socket')), 'listening')
  }

  afterEach(async () => {
    if (server?.listening) await once(server.close(), 'close')
  })

  describe('with a slow daemon', () => {
    const REFUSAL = 'not now (BUSY)'
    let clock: Clock
    beforeEach(() => {
      clock = install({ toFake: ['setTimeout', 'clearTimeout'], shouldClearNativeTimers: true })
    })
    afterEach(() => clock.uninstall())

    const refusesAfter = (ms: number) =>
      serve(409, () => {
        clock.tick(ms)
        return { code: 'BUSY', message: 'not now' }
      })

    const cases: [line: string, awaited?: string][] = [
      ['get k'],
      // It sends two requests.
      ['allow off'],
      ['hget k field'],
      ['smembers k'],
      ['put k v --wait 1', 'another daemon to save it'],
      ['del k --wait 2', '2 other daemons to save it'],
      ['incr k --wait 3', '3 other daemons to save it'],
      ['get k --after T', 'the write of that token to arrive here'],
      ['get k --max-staleness 0', 'other daemons, to know how old the data here is'],
      ['converged', 'the other daemons'],
    ]
    for (const [line, awaited] of cases) {
      it(`prints one waiting notice after a second, for "hearsay ${line}"`, async () => {
        await refusesAfter(1000)
        const what = awaited ?? `the daemon at ${file('socket')}; is it paused, or very busy?`
        await showsPeople(line, { code: 1, err: said(`waiting for ${what}`, REFUSAL) })
      })
    }

    it('prints no waiting notice if each response arrives within a second', async () => {
      await refusesAfter(999)
      await showsPeople('allow off', { code: 1, err: said(REFUSAL) })
    })

    it('prints no waiting notice into a pipe, or with --json', async () => {
      await refusesAfter(1000)
      for (const line of ['get k', 'converged']) {
        await shows(line, { code: 1, err: said(REFUSAL) })
        await showsPeople(`${line} --json`, {
          code: 1,
          err: '{"error":{"code":"BUSY","message":"not now"}}\n',
        })
      }
    })
  })

  describe('that cannot parse a response', () => {
    const lines = [
      'status',
      'peers',
      'peers --known',
      'members',
      'id --addresses',
      'allow list',
      'allow off',
      'verify',
      'repair',
      'removals',
      'converged',
      'converged --fleet',
    ]
    for (const line of lines) {
      it(`"hearsay ${line}" advises restarting a daemon of another version`, async () => {
        await serve(200, () => ({ version: '0.0.1' }))
        await shows(line, {
          code: 1,
          err: said(
            `the daemon runs version 0.0.1, this command is version ${VERSION}, which cannot read the answer: restart hearsayd to run the installed version (UNKNOWN_VERSION)`,
          ),
        })
      })
    }

    it('reports a bug and prints a stack trace if the CLI and the daemon have the same version', async () => {
      await serve(200, () => ({ version: VERSION }))
      const { err, ...rest } = await type('peers')
      assert.match(err, /^hearsay: a bug in hearsay: TypeError.*\n +at /)
      assert.deepEqual(rest, { code: 1, out: '' })
    })
  })

  describe('with an unreachable daemon', () => {
    const failing = (code: string) =>
      connectionError(endpointOf({ socketPath: '/s' }), Object.assign(new Error(), { code }))

    it('exits with 4, and prints how to start the daemon', async () => {
      const { err, ...rest } = await type('id')
      assert.match(
        err,
        /^hearsay: no daemon: there is no socket \S+\/socket\. Start it with: .*\(NO_DAEMON\)\n$/,
      )
      assert.deepEqual(rest, { code: 4, out: '' })
    })

    it("also names the system-wide daemon's socket path in its error if --socket was not given", async () => {
      replace(process, 'getuid', () => 1000)
      replace(process, 'env', { XDG_RUNTIME_DIR: file(''), XDG_STATE_HOME: file('') })
      writeFileSync(file('hearsay.sock'), '')
      await assert.rejects(
        withClient({}, () => Promise.reject(failing('ENOENT'))),
        /, and there is none at \S*\/run\/hearsay\/hearsay\.sock\. /,
      )
    })

    for (const code of ['EACCES', 'EPERM']) {
      it(`does not suggest starting the daemon if connecting failed with ${code}`, async () => {
        const error = failing(code)
        await assert.rejects(
          withClient({ socket: file('socket') }, () => Promise.reject(error)),
          { message: error.message },
        )
      })
    }
  })
})
