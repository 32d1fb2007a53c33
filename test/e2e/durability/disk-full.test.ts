/** A disk becomes full while a daemon writes: the daemon still answers reads, says why it does not write, and recovers. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import {
  closeSync,
  fstatSync,
  openSync,
  readdirSync,
  readSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from 'node:fs'
import path from 'node:path'
import { bytes, contents, converged, skipBecause, until, useFleet } from '../../harness/daemons.ts'
import { Ledger } from '../../harness/ledger.ts'
import { fill, smallDisk } from '../../harness/small-disk.ts'
import { typingAt } from '../../harness/typing.ts'

/** Together they take a quarter of the disk. */
const LARGE = 48
const LARGE_BYTES = 256 * 1024

function tables(store: string): string[] {
  const names = readdirSync(store).filter((name) => name.endsWith('.ldb'))
  return names.map((name) => path.join(store, name))
}

/** Flips one bit in the middle. The open file stays the same file and takes no more space. */
function flipInPlace(file: string): void {
  const fd = openSync(file, 'r+')
  const byte = Buffer.alloc(1)
  const at = fstatSync(fd).size >> 1
  readSync(fd, byte, 0, 1, at)
  byte[0]! ^= 0x10
  writeSync(fd, byte, 0, 1, at)
  closeSync(fd)
}

describe('a full disk', () => {
  const fleet = useFleet()

  it('fails writes with STORE_FAILED until space is freed, and leaves acknowledged writes readable', async function () {
    const disk = smallDisk(fleet())
    if ('reason' in disk) skipBecause(this, `no small file system here: ${disk.reason}`)
    const a = await fleet().start({ data: path.join(disk.dir, 'data') })
    const b = await fleet().start({ settings: { bootstrap: [a.bootstrap] } })
    const ledger = new Ledger()
    let left = 100
    await ledger.mixed(a.client, 'before', () => left-- > 0)
    await converged([a, b])

    const filler = path.join(disk.dir, 'filler')
    fill(filler)
    const refusal = await until('a write that is refused', async () => {
      try {
        await a.client.put(bytes('big'), Buffer.alloc(256 * 1024, 'x'))
        fill(filler)
        return undefined
      } catch (error) {
        // A daemon that measures the disk while it fills first refuses only growth.
        if ((error as Error).message.includes('nearly full')) return undefined
        return error as Error & { code: string }
      }
    })
    assert.equal(refusal.code, 'STORE_FAILED')
    assert.match(refusal.message, /space/i)
    const { store } = await a.client.status()
    assert.ok(store.failing !== undefined, 'status says so')
    await assert.rejects(a.client.put(bytes('small'), bytes('x')), { code: 'STORE_FAILED' })
    // Everything that was acknowledged can still be read here, and is written elsewhere.
    await a.client.delete(bytes('big')).catch(() => undefined)
    assert.ok((await a.client.get(bytes('before-0'))).found)
    assert.ok((await contents(a.client)).size > 40)
    await ledger.putOwn(b.client, 'meanwhile')

    rmSync(filler)
    await until('a write that is taken again', async () => {
      await a.client.put(bytes('big'), bytes('small again'))
      return true
    })
    assert.equal((await a.client.status()).store.failing, undefined)
    const reports = a.logged('the store failed')
    assert.match(reports[0]!, /"code":"STORE_FAILED"/)
    assert.ok(!reports[0]!.includes('"stack"'), 'the log has no stack of calls')
    left = 100
    await ledger.mixed(a.client, 'after', () => left-- > 0)
    await converged([a, b])
    for (const daemon of [a, b]) await daemon.client.delete(bytes('big'))
    await converged([a, b])
    await ledger.check(b.client, 'b')
    await a.restart()
    await converged([a, b])
    await ledger.check(a.client, 'a')
  })

  it('postpones the rewrite of a damaged store, without data loss', async function () {
    const disk = smallDisk(fleet())
    if ('reason' in disk) skipBecause(this, `no small file system here: ${disk.reason}`)
    const a = await fleet().start({ data: path.join(disk.dir, 'data') })
    for (let i = 0; i < LARGE; i++) {
      await a.client.put(bytes(`large-${i}`), randomBytes(LARGE_BYTES))
    }
    await a.client.put(bytes('small'), bytes('is there'))
    await a.restart()
    // A check waits for the compaction in progress, which the filler would fail.
    await until('the end of the compactions', async () => {
      const before = tables(path.join(a.data, 'store')).join()
      for (let count = 0; count < 2; count++) await a.client.verify()
      return tables(path.join(a.data, 'store')).join() === before
    })
    const filler = path.join(disk.dir, 'filler')
    fill(filler)
    // Enough space for overwrites, but too little for a second store.
    truncateSync(filler, statSync(filler).size - (LARGE * LARGE_BYTES) / 3)
    for (const table of tables(path.join(a.data, 'store'))) flipInPlace(table)
    const check = await a.client.verify()
    assert.equal(check.rewritten, false)
    assert.match(check.failure ?? '', /space/i)
    await a.client.put(bytes('small'), bytes('is taken'))
    assert.deepEqual((await a.client.status()).store.check, check)
    assert.ok(!readdirSync(a.data).includes('store.new'), 'nothing is left in the way')
    rmSync(filler)
    assert.equal((await a.client.verify()).rewritten, true)
    await a.restart()
    const { keys, store } = await a.client.status()
    assert.deepEqual([keys, store.loss], [LARGE + 1, undefined])
  })

  it('still lets a daemon restart repeatedly and serve reads, by using its reserved disk space', async function () {
    const disk = smallDisk(fleet())
    if ('reason' in disk) skipBecause(this, `no small file system here: ${disk.reason}`)
    const a = await fleet().start({ data: path.join(disk.dir, 'data') })
    // The next start turns the log with this value into a table.
    await a.client.put(bytes('large'), randomBytes(4 * LARGE_BYTES))
    const reserved = (): number => 512 * statSync(path.join(a.data, 'reserve')).blocks
    for (let start = 0; start < 2; start++) {
      await until('the reserve', () => reserved() > 4 * LARGE_BYTES)
      await a.kill()
      fill(path.join(disk.dir, `filler-${start}`))
      await a.start()
      assert.ok((await a.client.get(bytes('large'))).found)
    }
  })

  it('prevents the start of a daemon, with a clear message, until there is room', async function () {
    const disk = smallDisk(fleet())
    if ('reason' in disk) skipBecause(this, `no small file system here: ${disk.reason}`)
    writeFileSync(path.join(disk.dir, 'filler'), '')
    fill(path.join(disk.dir, 'filler'))
    const daemon = await fleet().create({ data: path.join(disk.dir, 'data') })
    assert.match(await daemon.refused(), /space.*\((DATA_DIR_UNUSABLE|STORE_FAILED)\)/i)
    rmSync(path.join(disk.dir, 'filler'))
    await daemon.start()
    await daemon.client.put(bytes('k'), bytes('v'))
  })

  it('does not keep any named map from opening at a start', async function () {
    const disk = smallDisk(fleet())
    if ('reason' in disk) skipBecause(this, `no small file system here: ${disk.reason}`)
    const settings = { networkKey: fleet().networkKey().file }
    const a = await fleet().start({ data: path.join(disk.dir, 'data'), settings })
    const type = typingAt(a.socket)
    assert.equal((await type('fleet init')).code, 0)
    const names = Array.from({ length: 12 }, (_, n) => `map-${n}`)
    for (const name of names) {
      assert.equal((await type(`map create ${name}`)).code, 0)
      await a.client.map(name).put(bytes('large'), randomBytes(900 * 1024))
    }
    await until('the reserve', () => statSync(path.join(a.data, 'reserve')).size > 1024 * 1024)
    await a.kill()
    fill(path.join(disk.dir, 'filler'))
    await a.start()
    for (const name of names) assert.ok((await a.client.map(name).get(bytes('large'))).found)
    await a.kill()
  })
})
