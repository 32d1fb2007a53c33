/** `hearsay/testing`, as the tests of an application use it. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import path from 'node:path'

import { startFleet } from 'hearsay/testing'
import type { Fleet } from 'hearsay/testing'
import { PROJECT_ROOT, until } from '../../harness/daemons.ts'

const directoryOf = (socket: string): string => path.resolve(socket, '../..')

describe('hearsay/testing', () => {
  let fleet: Fleet<'a' | 'b' | 'c'> | undefined
  afterEach(() => fleet?.stop())

  it('partitions, regroups, heals and cleans up', async () => {
    fleet = await startFleet(['a', 'b', 'c'])
    const { a, b, c } = fleet.clients
    const read = (key: string) =>
      Promise.all([a, b, c].map(async (map) => (await map.getAll(key)).sort().join()))
    await fleet.partition(['c'])
    await Promise.all([a.put('k', 'A'), c.put('k', 'C')])
    await fleet.converged()
    assert.deepEqual(await read('k'), ['A', 'A', 'C'])
    await assert.rejects(c.put('w', 'v', { wait: 1, timeoutMs: 500 }), { code: 'TOO_FEW_PEERS' })

    await fleet.partition(['a'], ['b', 'c'])
    await fleet.converged()
    assert.deepEqual(await read('k'), ['A', 'A,C', 'A,C'])

    await fleet.heal()
    await fleet.converged()
    assert.deepEqual(await read('k'), ['A,C', 'A,C', 'A,C'])

    await assert.rejects(fleet.partition(['d' as 'a']), /d is not one of a, b, c/)
    await assert.rejects(fleet.partition(['a'], ['a']), /a is named twice/)
    await assert.rejects(fleet.partition(['a', 'b', 'c']), /nothing is cut/)
    await assert.rejects(fleet.partition('a' as never), TypeError)

    await fleet.stop()
    assert.equal(existsSync(directoryOf(a.socket)), false)
    await assert.rejects(fleet.heal(), { code: 'NO_DAEMON' })
  })

  it('ends the watches, leases and calls of its clients when it stops', async () => {
    fleet = await startFleet(['a', 'b', 'c'])
    const a = fleet.clients.a
    const lease = await a.lease('k', 'v')
    const watch = a.session().watch('k')
    await watch.next()
    const next = watch.next()
    const waiting = assert.rejects(a.put('w', 'v', { wait: 3, timeoutMs: 60_000 }), /was stopped/)
    await fleet.stop()
    await waiting
    assert.deepEqual([(await next).done, lease.held], [true, false])
    await assert.rejects(a.get('k'), { code: 'NO_DAEMON', message: /was stopped/ })
  })

  it('starts leaves and named maps, and takes a leaf offline', async () => {
    const shops = await startFleet(['north', 'south'], {
      maps: ['audit'],
      leaves: { till: { ownMap: true, read: ['prices'] }, office: { write: ['prices'] } },
    })
    try {
      const { north, south, till, office } = shops.clients
      const [sales, prices] = [till, till.map('prices')]
      await south.map('audit').put('k', 'v')
      await shops.partition(['till'])
      await office.map('prices').put('tea', '3')
      await sales.put('sale', 'tea')
      await shops.converged()
      const { connected, waitingWrites } = await sales.syncState()
      assert.deepEqual([connected, waitingWrites, await prices.get('tea')], [false, 1, undefined])

      await shops.partition(['till', 'south'])
      await shops.converged()
      const sale = () => Promise.all([north, south].map((hub) => hub.map('till').get('sale')))
      assert.deepEqual([await sale(), await prices.get('tea')], [[undefined, 'tea'], '3'])

      await shops.heal()
      await office.map('prices').put('tea', '4')
      await shops.converged()
      assert.deepEqual([await sale(), await prices.get('tea')], [['tea', 'tea'], '4'])
      await assert.rejects(prices.put('tea', '0'), { code: 'READ_ONLY' })
    } finally {
      await shops.stop()
    }
  })

  it('refuses names that make no fleet', async () => {
    for (const options of [
      { maps: 'a' },
      { leafs: {} },
      { leaves: { a: {} } },
      { leaves: { b: { own: true } } },
    ])
      await assert.rejects(startFleet(['a'], options as never), TypeError)
    for (const names of [[], ['a', 'a'], 3])
      await assert.rejects(startFleet(names as never), TypeError)
  })

  const ENDS = { 'forgets to stop it': '', 'is killed': "process.kill(process.pid, 'SIGKILL')" }
  for (const [how, end] of Object.entries(ENDS)) {
    it(`cleans up after a test in CommonJS that ${how}`, async () => {
      const program = `require('hearsay/testing').startFleet(['a']).then(async ({ clients: { a } }) => {
        await a.put('k', 'v')
        fs.writeSync(1, a.socket)
        ${end}
      })`
      const test = spawn(
        process.execPath,
        ['--no-experimental-require-module', '--eval', program],
        {
          cwd: PROJECT_ROOT,
          env: { ...process.env, HEARSAY_MAP: 'other', HEARSAY_SOCKET: '/nowhere' },
          stdio: ['ignore', 'pipe', 'inherit'],
        },
      )
      let socket = ''
      test.stdout.on('data', (chunk: Buffer) => (socket += chunk.toString()))
      await once(test, 'close')
      assert.match(socket, /hearsay\.sock$/)
      await until('its directory to go', () => !existsSync(directoryOf(socket)))
    })
  }
})
