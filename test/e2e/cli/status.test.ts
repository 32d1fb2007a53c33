/** What `status`, `id`, `peers`, `repair` and `connect` say, with and without peers, and before the map is complete. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createInterface } from 'node:readline'

import type { PeerStatus, RepairReceipt, Status } from '../../../src/api/daemon.ts'
import { RunningDaemon, homeWithDaemon } from '../../harness/cli.ts'
import { InProcessHome } from '../../harness/in-process.ts'
import { deadAddress } from '../../harness/free-port.ts'
import { until } from '../../harness/waits.ts'

describe('CLI status commands:', function () {
  const { home, daemon } = homeWithDaemon(this, new InProcessHome())

  const json = async <T>(...args: string[]) => JSON.parse(await home.ok(...args, '--json')) as T

  describe('on a healthy daemon,', () => {
    it('`status` and `peers` show no peers if none is connected', async () => {
      const text = await home.ok('status')
      assert.match(text, /All is well: complete/)
      assert(text.includes(daemon().ready.peerId) && text.includes(daemon().ready.socket))
      assert(
        text.includes(daemon().ready.addresses[0] ?? '?') && text.includes('0 peers connected'),
      )
      assert(!text.includes('\u001b'), 'no colours outside of a terminal')
      const status = await json<Status>('status')
      assert.equal(status.peerId, daemon().ready.peerId)
      assert.equal(await home.ok('id'), `${daemon().ready.peerId}\n`)
      assert.equal(await home.ok('id', '--addresses'), `${daemon().ready.addresses.join('\n')}\n`)
      assert.deepEqual(await json<PeerStatus[]>('peers'), [])
      const repair = await home.hearsay('repair')
      assert.match(repair.err, /no peer is connected/)
      assert.equal(repair.code, 1)
    })

    it('`connect` rejects an invalid address, and `repair` rejects an unknown peer', async () => {
      // An address on this machine, so that nothing else is contacted if the text is ever read as an address.
      const connect = await home.hearsay('connect', '/ip4/127.0.0.1/udp/4001')
      assert.match(connect.err, /BAD_ADDRESS/)
      assert.equal(connect.code, 1)
      const repair = await home.hearsay('repair', daemon().ready.peerId)
      assert.match(repair.err, /UNKNOWN_PEER/)
      assert.equal(repair.code, 1)
    })

    it('`peers` lists a newly joined peer, and `repair` syncs with that peer', async () => {
      const other = new InProcessHome()
      try {
        await home.ok('put', 'shared', 'old')
        const [address = ''] = (await home.ok('id', '--addresses')).split('\n')
        await RunningDaemon.start(other, ['--bootstrap', address, '--name', 'second'])
        await until('the second to be complete', async () =>
          (await other.hearsay('status')).out.includes('complete, and the connected peer agrees')
            ? true
            : undefined,
        )
        assert.equal(await other.ok('get', 'shared'), 'old')
        const child = other.spawn('hearsay', ['watch', 'shared'])
        const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
        await once(child.stderr, 'data')
        await home.ok('put', 'shared', 'new')
        assert.equal((await lines.next()).value, '+ shared\tnew')
        child.kill()

        assert.match(await home.ok('peers'), /^PEER +STATE .*\nsecond +\w+/)
        const [receipt] = JSON.parse(await home.ok('repair', '--json')) as RepairReceipt[]
        assert(['equal', 'repaired'].includes(receipt?.outcome ?? ''), receipt?.outcome)
        assert.match(await home.ok('repair', receipt?.peer ?? ''), /: (equal|repaired)/)

        const connected = await other.ok('connect', address)
        assert.ok(connected.startsWith('connected to '), connected)
        assert.ok(connected.includes(daemon().ready.peerId), connected)
      } finally {
        await other.close()
      }
    })
  })

  describe('a daemon that is still syncing', () => {
    let syncing: InProcessHome

    before(async () => {
      syncing = new InProcessHome()
      await RunningDaemon.start(syncing, ['--bootstrap', await deadAddress()])
    })

    after(() => syncing.close())

    it('warns on every read that does not wait that missing keys may still arrive', async () => {
      const get = await syncing.hearsay('get', 'k', '--allow-incomplete')
      assert.equal(get.code, 3)
      assert.match(get.err, /syncing|not arrived/)
      await syncing.ok('put', 'k', 'v')
      for (const args of [['get', 'k'], ['get', 'k', '--all'], ['list'], ['export']]) {
        const { code, err } = await syncing.hearsay(...args, '--allow-incomplete')
        assert.match(err, /still syncing: missing keys may arrive soon/)
        assert.equal(code, 0)
      }
    })

    it('suggests --first in its status if no peer is connected', async () => {
      const text = await syncing.ok('status')
      assert.match(
        text,
        /^! No other member is connected.*\nSyncing: .*No peer is connected.*--first/m,
      )
    })

    it('finishes syncing without peers if it is started with --first', async () => {
      const first = new InProcessHome()
      await RunningDaemon.start(first, ['--bootstrap', await deadAddress(), '--first'])
      try {
        // It tries its addresses first.
        await until(
          'a list without a warning',
          async () => (await first.hearsay('list')).err === '' || undefined,
        )
      } finally {
        await first.close()
      }
    })
  })
})
