/**
 * A fleet that is silently partitioned: no socket is told. First the partition is proved, because peers that know each other's
 * addresses would dial around an incomplete one. Then both sides continue, and agree after the partition heals.
 */
import assert from 'node:assert/strict'
import type { TestDaemon } from './daemons.ts'
import { bytes, converged, until } from './daemons.ts'
import { Ledger } from './ledger.ts'
import type { Network } from './network.ts'

const INTERVAL_MS = 300
export const PARTITION_SETTINGS = { repair: { interval: `${INTERVAL_MS}ms`, sessionTimeout: '1s' } }
/** Two periods with their jitter, and one more for what was in progress. */
const PROOF_MS = 3 * INTERVAL_MS * 1.25

export interface Sides {
  network: Network
  daemons: TestDaemon[]
  /** Numbers of the daemons on either side. */
  left: number[]
  right: number[]
}

type MakeSides = (context: Mocha.Context) => Promise<Sides>

/** A test for the suite that calls this function, like the next one. */
export function healsBothWays(sides: MakeSides): void {
  it('leaves both sides writable, and conflicting writes become siblings after it heals', async function () {
    const { network, daemons, left, right } = await sides(this)
    const [a, b] = daemons
    assert.ok(a !== undefined && b !== undefined)
    const ledger = new Ledger()
    await ledger.replace(a.client, 'contested')
    await converged(daemons)
    for (const one of left) {
      for (const other of right) {
        network.partition(one, other)
        network.partition(other, one)
      }
    }
    await provePartition(a, b, ledger)
    await provePartition(b, a, ledger)

    await Promise.all(
      daemons.map(async (one) => {
        let left = 40
        assert.ok(await ledger.replace(one.client, 'contested'))
        await ledger.mixed(one.client, one.name, () => left-- > 0)
        const found = await one.client.getAll(bytes('contested'))
        assert.ok(found.entry !== undefined, `${one.name} reads what was there before`)
      }),
    )
    // If a side has more than one daemon, these must agree.
    await converged(right.map((i) => daemons[i]!))

    network.heal()
    await converged(daemons, { waitMs: 60_000 })
    for (const one of daemons) await ledger.check(one.client, one.name)
    const { entry } = await a.client.getAll(bytes('contested'))
    const writers = new Set(entry?.siblings.map(({ writer }) => writer))
    assert.ok(writers.has(a.peerId), 'the sibling of one side')
    assert.ok(writers.size > 1, 'the siblings of the other side')
    for (const one of daemons) {
      await until(`${one.name} to call itself complete`, async () => {
        return (await one.client.ready()).completeness.state === 'complete'
      })
    }
  })
}

export function healsOneWay(sides: MakeSides): void {
  it('leaves both sides writable if one direction is blocked, and the replicas converge later', async function () {
    const { network, daemons, left, right } = await sides(this)
    const [a, b] = daemons
    assert.ok(a !== undefined && b !== undefined)
    const ledger = new Ledger()
    await ledger.replace(a.client, 'contested')
    await converged(daemons)
    for (const one of left) for (const other of right) network.partition(one, other)
    await provePartition(a, b, ledger)

    await Promise.all(
      daemons.map(async (one) => {
        let left = 40
        assert.ok(await ledger.replace(one.client, 'contested'))
        await ledger.mixed(one.client, one.name, () => left-- > 0)
      }),
    )
    network.heal()
    await converged(daemons, { waitMs: 60_000 })
    for (const one of daemons) await ledger.check(one.client, one.name)
  })
}

let proofs = 0

/**
 * A write here is still missing there after two repair periods, and the other's `status` says that it has not heard from
 * here.
 */
async function provePartition(here: TestDaemon, there: TestDaemon, ledger: Ledger): Promise<void> {
  const key = `proof-${proofs++}`
  const cutAt = Date.now()
  assert.ok(await ledger.putOwn(here.client, key))
  await until('two repair periods', () => Date.now() - cutAt > PROOF_MS)
  assert.equal((await there.client.get(bytes(key))).found, false, 'the cut leaks')
  await until(`status of ${there.name} to tell of the cut`, async () => {
    const { completeness, peers } = await there.client.status()
    // Not since the cut: a digest that had passed the relay by then may be received later.
    const since = Date.now() - PROOF_MS
    const heard = peers.filter(({ lastDigest }) => (lastDigest?.at ?? 0) > since)
    const peer = peers.find((one) => one.peer === here.peerId)
    const failed = peer === undefined || peer.lastReceipt?.outcome === 'failed'
    // A daemon that still compares with a complete peer continues to call itself complete.
    const alone = heard.length === 0
    return !heard.includes(peer!) && failed && (!alone || completeness.state !== 'complete')
  })
  assert.equal((await there.client.get(bytes(key))).found, false, 'the cut leaks')
}
