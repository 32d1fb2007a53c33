/** Programs that were written for Redis, on three machines. One fleet for all of them: it is partitioned, and one daemon is killed. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { request } from 'node:http'
import type { IncomingMessage } from 'node:http'
import path from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { createClient } from '@redis/client'
import { PARTITION_SETTINGS } from '../../harness/partition-cases.ts'
import {
  bytes,
  converged,
  ProcessCluster,
  linked,
  PROJECT_ROOT,
  skipBecause,
  until,
  WAIT_MS,
} from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { Namespaces } from '../../harness/network.ts'
import { isInstalled, LIBRARIES, TOOLS } from '../../harness/redis-libraries.ts'
import type { Program } from '../../harness/redis-libraries.ts'
import { RedisWorld } from '../../harness/redis.ts'

const run = promisify(execFile)
const SHOP = fileURLToPath(import.meta.resolve('../../../docs/examples/redis/basket.js'))

function hearsay(socket: string, ...args: string[]) {
  const program = path.join(PROJECT_ROOT, 'bin/hearsay')
  return run(process.execPath, [program, '--socket', socket, ...args])
}

describe('on three daemons that have recovered from a partition and a crash,', function () {
  const fleet = new ProcessCluster()
  const world = new RedisWorld()
  const libraries = isInstalled('redis-cli') ? { ...LIBRARIES, ...TOOLS } : LIBRARIES
  const programs = new Map<string, Program[]>()
  let daemons: TestDaemon[] = []
  let sockets: string[] = []

  before(async function () {
    const network = Namespaces.create(fleet, 3)
    if (typeof network === 'string') skipBecause(this, `not permitted here: ${network}`)
    const settings = { ...PARTITION_SETTINGS, networkKey: fleet.networkKey().file }
    daemons = await fleet.startMany(3, settings, (at) => network.options(at))
    sockets = daemons.map(({ dir }) => path.join(dir, 's-redis.sock'))
    for (const [name, library] of Object.entries(libraries)) {
      const open = library()
      programs.set(name, await Promise.all(sockets.map(open)))
    }
    await converged(daemons)

    for (const other of [1, 2]) {
      network.partition(0, other)
      network.partition(other, 0)
    }
    const all = [...programs.values()].flat()
    await Promise.all(all.map((program) => program.write()))
    let isOver = false
    const persisting = all.flatMap(({ persist }) =>
      persist === undefined ? [] : [persist(() => isOver)],
    )
    await daemons[1]!.kill()
    await daemons[1]!.start()
    isOver = true
    await Promise.all(persisting)

    network.heal()
    await linked(daemons)
    await converged(daemons, { waitMs: 2 * WAIT_MS })
  })

  after(async function () {
    if (this.test?.parent?.tests.some(({ state }) => state === 'failed') === true)
      process.stderr.write(`${await fleet.report()}\n`)
    for (const program of [...programs.values()].flat()) await program.close()
    await world.end()
    await fleet.close()
  })

  for (const name of Object.keys(libraries)) {
    it(`writes made with ${name} reach every daemon`, async () => {
      for (const program of programs.get(name)!) await program.check()
    })
  }

  for (const RESP of [2, 3] as const) {
    it(`HEARSAY.STATUS and HEARSAY.CONVERGED report on the fleet in RESP${RESP}`, async () => {
      const client = createClient({ RESP, socket: { path: sockets[0]!, tls: false } })
      await client.connect()
      try {
        await client.set('last', RESP)
        assert.equal(await client.sendCommand(['HEARSAY.CONVERGED', '30000']), 1)
        // `complete` lapses whenever a daemon stalls for three repair intervals.
        const fields = await until('a to be complete', async () => {
          const status = await client.sendCommand(['HEARSAY.STATUS'])
          const said: Record<string, unknown> =
            RESP === 2 ? pairsOf(status as unknown as unknown[]) : { ...(status as object) }
          return said.completeness === 'complete' && said.peers === 2 && said
        })
        assert.deepEqual(fields, {
          name: 'a',
          version: (await daemons[0]!.client.status()).version,
          peer_id: daemons[0]!.peerId,
          completeness: 'complete',
          peers: 2,
          missing: 0,
          behind: 0,
        })
      } finally {
        await client.close()
      }
    })
  }

  it('HTTP and Redis clients have the same data', async () => {
    const client = createClient({ socket: { path: sockets[0]!, tls: false } })
    await client.connect()
    const http = daemons[0]!.client
    await http.put(bytes('same'), bytes('by HTTP'))
    assert.equal(await client.get('same'), 'by HTTP')
    await client
      .hSet('same', 'f', 'x')
      .catch((error: Error) => assert.match(error.message, /^WRONGTYPE/))
    await client.set('same', 'by Redis')
    const { entry } = await http.getAll(bytes('same'))
    assert.deepEqual(
      entry?.siblings.map(({ value }) => Buffer.from(value).toString()),
      ['by Redis'],
    )
    await client.close()
  })

  it('key listings include a non-default Redis database only on request', async () => {
    const { socket } = daemons[0]!
    const said = await hearsay(socket, 'list', 'by', '--database', '2', '--after', 'by 0')
    assert.equal(said.stdout, 'by 1\nby 2\n')
    assert.doesNotMatch((await hearsay(socket, 'list')).stdout, /^by/m)
    const path = '/v1/keys?database=2&prefix=by&limit=1'
    const answer = await new Promise<IncomingMessage>((resolve) => {
      request({ socketPath: socket, path }, resolve).end()
    })
    assert.equal((JSON.parse(await text(answer)) as { key: string }).key, 'by 0')
  })

  it('an example app can continue with data imported from redis-server', async function () {
    const redis = await world.redisServer()
    if (redis === undefined) skipBecause(this, 'redis-server is not installed')
    const shop = async (REDIS: string, ...args: string[]): Promise<string> => {
      const env = { ...process.env, REDIS }
      return (await run(process.execPath, [SHOP, ...args], { env })).stdout
    }
    await shop(redis, 'anna', 'tea', 'bread')
    assert.equal(await shop(redis, 'ben', 'tea'), 'visit 2, 2 customers\nben has 1 tea\n')

    const admin = world.client(redis)
    await admin.say('RPUSH mails 1 2')
    await admin.say('CONFIG SET aof-use-rdb-preamble no')
    await admin.say('BGREWRITEAOF')
    const dir = path.join((await admin.say('CONFIG GET dir')).split('"')[3]!, 'appendonlydir')
    const file = await until('the file is written', () => {
      return (
        readdirSync(path.dirname(dir)).includes('appendonlydir') &&
        readdirSync(dir).find((name) => name.endsWith('.base.aof'))
      )
    })
    const base = [path.join(dir, file), '--allow-incomplete']
    const { stderr } = await hearsay(daemons[0]!.socket, 'import', ...base)
    assert.match(stderr, /imported 5 keys, read as Redis commands/)

    assert.equal(
      await shop(sockets[0]!, 'anna', 'tea'),
      'visit 3, 2 customers\nanna has 1 bread, 2 tea\n',
    )
    await converged(daemons)
    assert.equal(
      await shop(sockets[2]!, 'ben', 'jam'),
      'visit 4, 2 customers\nben has 1 jam, 1 tea\n',
    )
  })
})

function pairsOf(flat: unknown[]): Record<string, unknown> {
  return Object.fromEntries(flat.flatMap((one, at) => (at % 2 === 0 ? [[one, flat[at + 1]]] : [])))
}
