/** The same steps at the bound of memory and at that of the disk look the same to clients, peers, leaves and `doctor`. */
import assert from 'node:assert/strict'
import path from 'node:path'
import { bytes, converged, skipBecause, until, useFleet, WAIT_MS } from '../../harness/daemons.ts'
import type { DaemonOptions } from '../../harness/daemons.ts'
import { SEED } from '../../harness/seed.ts'
import { Seeded } from '../../harness/seeded.ts'
import { smallDisk } from '../../harness/small-disk.ts'
import { typingAt } from '../../harness/typing.ts'
import { Account } from '../../tools/campaigns/disk/account.ts'
import { TypedKeys } from '../../tools/campaigns/disk/data-types.ts'
import { backUp } from '../../tools/campaigns/disk/stores.ts'

const MiB = 1024 * 1024
const LARGE = { valueBytes: 64 * 1024 }
const LONG_WAIT = { waitMs: 4 * WAIT_MS }

describe('a full disk and full memory', function () {
  this.timeout(20 * WAIT_MS)
  const fleet = useFleet()
  const random = new Seeded(SEED, 'values')

  /** Returns the code of a refusal, and all else that was seen. */
  async function observe(name: string, { settings, ...bound }: DaemonOptions) {
    const networkKey = fleet().networkKey(`${name}.key`).file
    const hub = await fleet().start({
      ...bound,
      name: 'full',
      settings: { ...settings, networkKey },
    })
    await hub.client.initRoster()
    const { ticket } = await hub.client.invite({ name: 'roomy' })
    const peer = await fleet().start({ name: 'roomy', settings: { join: ticket } })
    await converged([hub, peer])
    const { ticket: join } = await until('a ticket', () =>
      hub.client.invite({ name: 'pump', leaf: true, ownMap: true }),
    )
    await hub.client.createMap({ name: 'pump', bytesMax: 64 * MiB })
    const leaf = await fleet().start({ name: 'pump', settings: { join } })
    const [atHub, atPeer] = [typingAt(hub.socket), typingAt(peer.socket)]
    const typed = new TypedKeys(atHub)
    await typed.create()
    for (const command of ['put doomed 1', 'incr gone', 'del gone']) await atHub(command)

    // The peer fills the hub, so that the hub stays full whatever a measurement frees.
    const ofPeer = new Account(peer.client, 'p', random)
    assert.deepEqual(await ofPeer.load(48 * MiB, LARGE), [])
    const refusal = await until('a full hub', async () => {
      if (!(await hub.client.status()).counters['itemsLeftOut']) return undefined
      return (await new Account(hub.client, 'h', random).load(MiB, LARGE))[0]
    })
    await until('overwrites', async () => (await typed.update()).length === 0)
    await until('the overwrites on the peer', () =>
      typed.check(atPeer).then(
        () => true,
        () => false,
      ),
    )
    await atPeer('del doomed')
    await until("the peer's delete", async () => !(await hub.client.get(bytes('doomed'))).found)
    const status = await hub.client.status()
    const seen = {
      expire: await until('a TTL', async () => (await atHub('expire t:string 1h')).code === 0),
      hasBackup: (await backUp(hub, path.join(fleet().dir, 'backup'))) > 0,
      nearlyFull: status.memory.nearlyFull,
      failing: status.store.failing,
      isReportedFull: status.maps?.problems.some(({ kind }) => kind === 'full'),
      doctor: (await atHub('doctor')).code,
    }

    // The leaf can reach only the full hub. The other member learns that from the hub.
    await peer.kill()
    await until(
      'the leaf at the hub',
      async () => (await leaf.client.status()).leaf?.member?.name === 'full',
    )
    const backlog = new Account(leaf.client.map('own'), 'l', random)
    assert.deepEqual(await backlog.load(4 * MiB, LARGE), [])
    const impairment = await until('the report of the hub', async () => {
      const { leaves } = await hub.client.status()
      const reported = (await leaf.client.status()).leaf?.member?.impairment
      return (
        leaves?.problems?.some(({ kind }) => kind === 'undelivered') &&
        reported !== 'cut-off' &&
        reported
      )
    })
    await leaf.kill()
    await peer.start()
    await until('the report on the peer', async () =>
      (await atPeer('leaves --problems')).out.includes('cannot store'),
    )
    const doctorOfPeer = await atPeer('doctor')
    const ofLeaf = {
      impairment,
      doctor: doctorOfPeer.code,
      isNamed: /pump: its member\s+cannot\s+store/.test(doctorOfPeer.out),
    }

    await peer.kill()
    await leaf.start()
    await until(
      'the leaf at the hub',
      async () => (await leaf.client.status()).leaf?.member?.name === 'full',
    )
    await peer.start()
    await until(
      'the backlog on the peer',
      () => backlog.hasArrived(peer.client.map('pump')),
      LONG_WAIT,
    )
    await until(
      'the end of the report',
      async () => (await peer.client.leaves()).leaves[0]!.problems.length === 0,
    )

    assert.deepEqual(await ofPeer.delete([...ofPeer.shapes.keys()]), [])
    await until(
      'the backlog on the hub',
      () => backlog.hasArrived(hub.client.map('pump')),
      LONG_WAIT,
    )
    await until('a write', () => hub.client.put(bytes('new'), Buffer.alloc(MiB)), LONG_WAIT)
    await typed.check()
    const failures = hub.logged('the store failed').length
    for (const daemon of [leaf, peer, hub]) await daemon.kill()
    return { code: refusal.code, seen: { ...seen, ofLeaf, failures } }
  }

  it('differ only in the code of a refusal', async function () {
    const disk = smallDisk(fleet(), 32)
    if ('reason' in disk) skipBecause(this, `no small file system here: ${disk.reason}`)
    const onDisk = await observe('disk', { data: path.join(disk.dir, 'data') })
    const settings = { limits: { memory: '64MiB' }, store: { valuesOnDisk: false } }
    const inMemory = await observe('memory', { settings })
    assert.deepEqual([onDisk.code, inMemory.code], ['STORE_FAILED', 'MEMORY_FULL'])
    assert.deepEqual(onDisk.seen, inMemory.seen)
    assert.deepEqual(onDisk.seen, {
      expire: true,
      hasBackup: true,
      nearlyFull: true,
      failing: undefined,
      isReportedFull: true,
      doctor: 1,
      ofLeaf: { impairment: 'store-failing', doctor: 1, isNamed: true },
      failures: 0,
    })
  })
})
