/** Daemons whose store was damaged while they were stopped. They recover from their peers, and no peer loses anything (R8). */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { converged, until, useFleet } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { Damaged } from '../../tools/campaigns/scenarios/damaged.ts'
import { Ledger } from '../../harness/ledger.ts'

const KEYS = 300

function storeFiles(daemon: TestDaemon, suffix: string): string[] {
  const store = path.join(daemon.data, 'store')
  const names = readdirSync(store).filter((name) => name.endsWith(suffix))
  return names.map((name) => path.join(store, name))
}

function sizeOf(file: string): number {
  return readFileSync(file).length
}

/** Flips a bit in every kilobyte of a file, in place: a running store may have it open. */
function riddle(file: string, sparedAtEndBytes = 0): void {
  const bytes = readFileSync(file)
  for (let at = 500; at < bytes.length - sparedAtEndBytes; at += 1024) bytes[at]! ^= 0x10
  writeFileSync(file, bytes, { flag: 'r+' })
}

describe('store damage:', () => {
  const fleet = useFleet()

  async function damage(daemon: TestDaemon, corrupt: () => void): Promise<void> {
    await daemon.stop()
    // After the store was opened and closed once more, its log has become a table.
    await daemon.start()
    await daemon.stop()
    corrupt()
    await daemon.start()
  }

  it('the peers repair a damaged store, and lose nothing themselves', async () => {
    const daemons = await fleet().startMany(3)
    const [a, b, c] = daemons
    assert.ok(a !== undefined && b !== undefined && c !== undefined)
    const ledger = new Ledger()
    for (let i = 0; i < KEYS; i++) await ledger.putOwn(a.client, `key-${i}`)
    await converged(daemons)
    await damage(a, () => storeFiles(a, '.ldb').forEach(riddle))
    await until('the loss to be made up for', async () => {
      return (await a.client.status()).store.loss?.madeUp === true
    })
    await converged(daemons)
    for (const daemon of daemons) await ledger.check(daemon.client, daemon.name)
    const { store } = await until('a to be complete', async () => {
      const status = await a.client.status()
      return status.completeness.state === 'complete' && status
    })
    assert.ok((store.loss?.damage ?? []).length > 0, 'nothing was damaged')
    // It is complete on the disk again.
    await a.stop()
    await a.start()
    assert.equal((await a.client.status()).store.loss, undefined)
    await converged(daemons)
  })

  it('the daemon reports "syncing" until it has recovered the lost data from peers', async () => {
    const [a, b] = await fleet().startMany(2)
    assert.ok(a !== undefined && b !== undefined)
    const ledger = new Ledger()
    for (let i = 0; i < KEYS; i++) await ledger.putOwn(b.client, `key-${i}`)
    await converged([a, b])
    await b.stop()
    await damage(a, () => storeFiles(a, '.ldb').forEach((file) => rmSync(file)))
    const { completeness, store } = await a.client.status()
    assert.equal(completeness.state, 'syncing')
    assert.equal(store.loss?.madeUp, false)
    await ledger.putOwn(a.client, 'written meanwhile')
    await b.start()
    await converged([a, b])
    await until('the end of the loss', async () => {
      return (await a.client.status()).store.loss?.madeUp === true
    })
    for (const daemon of [a, b]) await ledger.check(daemon.client, daemon.name)
  })

  it('the daemon rewrites the store from memory if the damage is found at runtime', async () => {
    const a = await fleet().start({})
    const ledger = new Ledger()
    for (let i = 0; i < KEYS; i++) await ledger.putOwn(a.client, `key-${i}`)
    await a.restart()
    assert.equal((await a.client.verify()).damage.length, 0)
    for (const file of storeFiles(a, '.ldb')) riddle(file, 2048)
    let verified = false
    const writer = ledger.mixed(a.client, 'meanwhile', () => !verified)
    const check = await a.client.verify()
    assert.ok(check.damage.length > 0, 'nothing was damaged')
    assert.equal(check.rewritten, true)
    verified = true
    await writer
    assert.deepEqual((await a.client.status()).store.check, check)
    assert.ok(a.logged('STORE_DAMAGED').length > 0)
    await ledger.check(a.client, a.name)
    // The new store has everything, including what was written in the meantime.
    await a.kill()
    await a.start()
    assert.equal((await a.client.status()).store.loss, undefined)
    await ledger.check(a.client, a.name)
    assert.equal((await a.client.verify()).damage.length, 0)
  })

  it('an intact but old copy of the store is reported as rolled back', async () => {
    const [a, b] = await fleet().startMany(2)
    assert.ok(a !== undefined && b !== undefined)
    const ledger = new Ledger()
    for (let i = 0; i < 5; i++) await ledger.putOwn(a.client, `early-${i}`)
    await a.stop()
    const copy = path.join(a.dir, 'copy')
    cpSync(a.data, copy, { recursive: true })
    await a.start()
    for (let i = 0; i < 5; i++) await ledger.putOwn(a.client, `late-${i}`)
    await converged([a, b])
    await a.stop()
    rmSync(a.data, { recursive: true })
    cpSync(copy, a.data, { recursive: true })
    await a.start()
    const { rolledBack } = await until('the roll back to be noticed', async () => {
      const { store } = await a.client.status()
      return store.rolledBack === undefined ? undefined : store
    })
    assert.equal(rolledBack?.dots, 5)
    assert.equal(a.logged('STORE_ROLLED_BACK').length, 1)
    await converged([a, b])
    for (const daemon of [a, b]) await ledger.check(daemon.client, daemon.name)
    assert.equal((await b.client.status()).store.rolledBack, undefined)
    await a.restart()
    await converged([a, b])
    assert.equal((await a.client.status()).store.rolledBack, undefined)
  })

  it('a deleted store is logged as STORE_MISSING at the next start only', async () => {
    const a = await fleet().start({})
    await a.restart()
    assert.equal(a.logged('STORE_MISSING').length, 0)
    await damage(a, () => rmSync(path.join(a.data, 'store'), { recursive: true }))
    assert.equal(a.logged('STORE_MISSING').length, 1)
    assert.equal((await a.client.status()).keys, 0)
    await a.restart()
    assert.equal(a.logged('STORE_MISSING').length, 1)
  })

  it('a first daemon whose store is gone does not answer for the map of its fleet', async () => {
    const a = await fleet().start({ settings: { first: true } })
    const b = await fleet().start({ settings: { bootstrap: [a.address] } })
    await a.client.put(Buffer.from('k'), Buffer.from('v'))
    await converged([a, b])
    await b.stop()
    await damage(a, () => rmSync(path.join(a.data, 'store'), { recursive: true }))
    await until('a failed dial', async () => (await a.client.status()).transport.dialsFailed > 1)
    assert.equal((await a.client.status()).completeness.state, 'syncing')
    await b.start()
    await converged([a, b])
    assert.equal((await a.client.status()).keys, 1)
  })

  it('a daemon without peers reports the loss and keeps serving the remaining keys', async () => {
    const a = await fleet().start({})
    for (let i = 0; i < KEYS; i++) await a.client.put(Buffer.from(`key-${i}`), randomBytes(200))
    await damage(a, () => {
      const largest = storeFiles(a, '.ldb').toSorted((x, y) => sizeOf(y) - sizeOf(x))[0]!
      const bytes = readFileSync(largest)
      bytes[bytes.length >> 1]! ^= 0x10
      writeFileSync(largest, bytes)
    })
    await until('the end of the loss', async () => {
      return (await a.client.status()).store.loss?.madeUp === true
    })
    const { store, keys, completeness } = await a.client.status()
    const lost = store.loss?.items ?? 0
    assert.ok(lost > 0 && lost < KEYS, `${lost} lost`)
    assert.equal(keys, KEYS - lost)
    assert.equal(completeness.state, 'complete')
  })
})

describe('damage to any file of a data directory', () => {
  const fleet = useFleet()

  // One sixth of the kinds of damage. `npm run campaign -- damage` tries all of them.
  const SEEDS = [0, 6, 11, 19, 25, 76]

  it('loses no data: the daemon repairs it, or refuses to start and prints a one-line remedy', async () => {
    const world = await Damaged.start(fleet())
    for (const seed of SEEDS) {
      const outcome = await world.run(seed)
      assert.ok(outcome.done !== undefined || outcome.damage.kind === 'roll back')
    }
  })
})
