/** How `restore` reads a backup a few keys at a time. */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { withKeySorter } from '../../../src/cli/restore/key-sorter.ts'
import { encodeSubkey, userKeyOf } from '../../../src/core/data-types/keys/subkeys.ts'
import { makeRegister } from '../../harness/registers.ts'
import { EMPTY_META } from '../../../src/core/map/records/record-layout.ts'
import { encodeReplica } from '../../../src/core/map/records/records.ts'
import { Replica } from '../../../src/core/map/replica.ts'
import { hash } from '../../harness/fleet.ts'
import { SEED } from '../../harness/seed.ts'
import { Seeded } from '../../harness/seeded.ts'

const MiB = 1024 * 1024

/** Each value repeats the low byte of its dot. */
function recordsOf(names: readonly string[], valueBytes: number) {
  const source = new Replica(hash)
  const stamp = { actor: 'a'.repeat(16), ms: 1, tick: 0, expiry: 0 }
  source.load(
    names.map((key, at) =>
      makeRegister(
        { ...stamp, counter: at + 1, key, value: Buffer.alloc(valueBytes, at + 1) },
        hash,
      ),
    ),
  )
  return Array.from(encodeReplica(source, EMPTY_META, new Uint8Array(16), hash), ({ puts }) => puts)
}

const namesIn = (replica: Replica): string[] => Array.from(replica.fromKey(''), ({ key }) => key)

describe('the sorter of the keys of a backup', () => {
  let scratch: string
  beforeEach(() => void (scratch = mkdtempSync(path.join(tmpdir(), 'hearsay-scratch-'))))
  afterEach(() => rmSync(scratch, { recursive: true }))

  it('returns all that it got of a key in one group of bounded size, in byte order', async () => {
    const random = new Seeded(SEED, 'keys')
    const drawKey = (): string =>
      Array.from({ length: random.int(1, 5) }, () => random.pick(['\0', '\x01', 'a', '\xfe'])).join(
        '',
      )
    const draw = (): string[] =>
      Array.from({ length: 6_000 }, (_, at) =>
        random.chance(0.5) ? drawKey() : encodeSubkey(drawKey(), 'f', `${at}`),
      )
    const given = { backup: draw(), daemon: draw(), notes: draw() }
    const got: typeof given = { backup: [], daemon: [], notes: [] }
    let last = ''
    await withKeySorter(scratch, async (sorter) => {
      await sorter.addItems('backup', recordsOf(given.backup, 10), () => true)
      await sorter.addItems('daemon', recordsOf(given.daemon, 10), () => true)
      for (const name of given.notes) sorter.note(name)
      for await (const { backup, daemon, ...group } of sorter.groups()) {
        const notes = group.notes.map(({ name }) => name)
        got.backup.push(...namesIn(backup))
        got.daemon.push(...namesIn(daemon))
        got.notes.push(...notes)
        const keys = [...namesIn(backup), ...namesIn(daemon), ...notes].map(userKeyOf).sort()
        assert.ok(keys.length < 6_000 && keys[0]! > last)
        last = keys.at(-1)!
      }
      assert.ok(given.notes.every((name) => sorter.noted.mayHave(userKeyOf(name))))
    })
    for (const part of ['backup', 'daemon', 'notes'] as const)
      assert.deepEqual(got[part].sort(), given[part].sort())
  })

  it('keeps most values of a large collection in a file that has no name', async () => {
    const fields = Array.from({ length: 48 }, (_, at) => encodeSubkey('big', 'f', `${at}`))
    const sizes: number[] = []
    await withKeySorter(scratch, async (sorter) => {
      await sorter.addItems('backup', recordsOf(['z', ...fields, 'a'], MiB), () => true)
      for await (const { backup } of sorter.groups()) {
        sizes.push(backup.size)
        assert.ok(backup.bytes - backup.diskBytes < 20 * MiB)
        assert.deepEqual(readdirSync(scratch), ['sorted'])
        for (const item of backup.fromKey(''))
          assert.ok(Buffer.alloc(MiB, item.counter).equals(item.value()))
      }
    })
    assert.deepEqual(sizes, [1, 48, 1])
  })
})
