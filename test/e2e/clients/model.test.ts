/** The real Node client in a process of its own (`model-client.ts`), through seeded stops, kills, partitions and lost answers. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer, request } from 'node:http'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { pipeline } from 'node:stream'
import { until, useFleet, WAIT_MS } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { SCALE } from '../../harness/scale.ts'
import { SEED } from '../../harness/seed.ts'
import { Seeded } from '../../harness/seeded.ts'
import type { Report, Setting } from './model-client.ts'

type Fault = 'stop' | 'kill' | 'partition' | 'lossy proxy'

const ROUNDS_PER_STEP = 4
/** The client starts, and then makes twelve rounds at once, in daemons whose code is still cold. */
const FIRST_ROUND = { waitMs: 4 * WAIT_MS }

/** As nginx, it drops trailers, and answers 502 if the daemon does not. */
function createProxy(socketPath: string, losesAnswer: () => boolean): Server {
  return createServer((incoming, response) => {
    const { url, method, headers } = incoming
    const fail = (): void =>
      void (response.headersSent ? response.destroy() : response.writeHead(502).end())
    const forwarded = request(
      { socketPath, path: url, method, headers, agent: false },
      (answer) => {
        // Only once the daemon has done all. Otherwise the request could be applied after a later one.
        if (method !== 'GET' && losesAnswer()) answer.resume().once('close', fail)
        else {
          response.writeHead(answer.statusCode!, answer.headers).flushHeaders()
          pipeline(answer, response, () => undefined)
        }
      },
    )
    incoming.pipe(forwarded.on('error', fail))
    response.once('close', () => forwarded.destroy())
  })
}

describe('the Node client, compared with a model', () => {
  const fleet = useFleet()

  async function run(seed: number, faults: readonly Fault[]): Promise<Report> {
    const [near, far] = (await fleet().startMany(2)) as [TestDaemon, TestDaemon]
    const losses = new Seeded(seed, 'losses')
    const state = { isLossy: false, isCut: false }
    const proxy = createProxy(near.socket, () => state.isLossy && losses.chance(0.2))
    await once(proxy.listen(0, '127.0.0.1'), 'listening')
    const tokenFile = path.join(fleet().dir, 'token')
    writeFileSync(tokenFile, `${'t'.repeat(43)}\n`, { mode: 0o600 })
    const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`
    const setting: Setting = { seed, socket: near.socket, url, tokenFile, farSocket: far.socket }
    const program = path.join(import.meta.dirname, 'model-client.js')
    const client = spawn(process.execPath, [program, JSON.stringify(setting)])
    fleet().onClose(() => {
      client.kill('SIGKILL')
      proxy.close().closeAllConnections()
    })
    const said = { out: '', err: '', hasExited: false }
    client.stdout.on('data', (chunk: Buffer) => (said.out += chunk.toString()))
    client.stderr.on('data', (chunk: Buffer) => (said.err += chunk.toString()))
    client.once('close', () => (said.hasExited = true))
    const rounds = (): number => said.out.split('round').length
    const work = async (): Promise<void> => {
      const before = rounds()
      for (let more = 1; more <= ROUNDS_PER_STEP; more++)
        await until('another round', () => rounds() >= before + more || said.hasExited)
      assert.equal(said.err, '')
    }
    const cut = (isCut: boolean): Promise<unknown> => {
      state.isCut = isCut
      return far.client.changeAllowList(isCut ? { add: [far.peerId], force: true } : { off: true })
    }

    await until('the first round', () => said.out !== '' || said.hasExited, FIRST_ROUND)
    await work()
    for (const fault of new Seeded(seed, 'faults').some(faults, faults.length)) {
      if (fault === 'partition') await cut(!state.isCut)
      else if (fault === 'lossy proxy') state.isLossy = !state.isLossy
      else await near[fault]().then(() => near.start())
      // A session may have to wait for the whole fleet after a crash.
      if (fault === 'kill' && state.isCut) await cut(false)
      await work()
    }
    state.isLossy = false
    await cut(false)
    client.stdin.end()
    await until('the report', () => said.out.includes('}') || said.hasExited)
    await until('the client to exit: it has left no handle', () => said.hasExited)
    assert.deepEqual([said.err, client.exitCode], ['', 0])
    const report = JSON.parse(said.out.slice(said.out.indexOf('{'))) as Report
    assert.deepEqual(report.violations, [])
    assert.ok(report.outcomes['socket done']! > 30 && report.outcomes['proxy done']! > 30)
    return report
  }

  for (let seed = SEED; seed < SEED + SCALE; seed++) {
    it(`keeps order, deadlines and handles through all faults, with seed ${seed}`, async () => {
      await run(seed, ['stop', 'kill', 'kill', 'partition', 'lossy proxy'])
    })

    it(`has no write fail in orderly restarts, with seed ${seed}`, async () => {
      const { outcomes } = await run(seed, ['stop', 'stop', 'partition'])
      const failures = Object.keys(outcomes).filter((one) =>
        /^socket (DAEMON_FAILED|NO_DAEMON|STOPPING)/.test(one),
      )
      assert.deepEqual(failures, [])
    })
  }
})
