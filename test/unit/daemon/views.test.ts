/** What readers see of the map: values with their writers, pages of keys, fields and members. */
import assert from 'node:assert/strict'
import { toBinaryString, toHex } from '../../../src/core/dots/bytes.ts'
import { addMember, makeExpireCommand, setField } from '../../../src/core/data-types/index.ts'
import { peerHash } from '../../../src/daemon/engine/cluster.ts'
import type { CoreDriver } from '../../../src/daemon/engine/core-driver.ts'
import { CollectionReader, EntryReader } from '../../../src/daemon/data/entry-reader.ts'
import type { PartView, ScanOptions } from '../../../src/api/daemon.ts'
import { utf8 } from '../../harness/control.ts'
import { Drivers, engineOptions } from '../../harness/driver.ts'
import { NOW } from '../../harness/status-fixture.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'
import { writeTo } from '../../harness/writes.ts'

const [HASH, SET] = [utf8('hash'), utf8('set')]
const text = ({ name, siblings }: PartView): string =>
  [name, ...siblings.map(({ value }) => value)].map((bytes) => toBinaryString(bytes)).join('=')

describe('the read API of the map', () => {
  const drivers = new Drivers()
  let driver: CoreDriver
  const kinds = new CollectionReader(new EntryReader(), () => driver.map)
  afterEach(() => drivers.end())
  const time = useStoppedTime()

  beforeEach(async () => {
    driver = await drivers.open({ options: { ...engineOptions(), peerHash: peerHash('a') } })
    await writeTo(
      driver,
      ['k', 'k1', 'k2'].map((key) => ({ op: 'put', key })),
    )
    await driver.submitCommand((txn) => {
      for (const name of ['x', 'y', 'z']) {
        setField(txn, 'hash', name, utf8(name.toUpperCase()))
        addMember(txn, 'set', name)
      }
      for (const key of ['hash', 'set']) makeExpireCommand(key, NOW + 100)(txn)
    })
  })

  it('paginates keys', () => {
    const scan = (options: ScanOptions): string[] =>
      Array.from(new EntryReader().scan(driver.map, options, NOW), ({ key }) => toBinaryString(key))
    const prefix = utf8('k')
    assert.deepEqual(scan({ limit: 2 }), ['hash', 'k'])
    assert.deepEqual(scan({ limit: 9, prefix, after: prefix }), ['k1', 'k2'])
    assert.deepEqual(scan({ limit: 9, prefix, after: utf8('a') }), ['k', 'k1', 'k2'])
  })

  it('paginates hash fields with their values, and set members', () => {
    assert.deepEqual(kinds.fields(HASH, { limit: 2 }).map(text), ['x=X', 'y=Y'])
    assert.deepEqual(kinds.fields(HASH, { limit: 2, after: utf8('y') }).map(text), ['z=Z'])
    assert.deepEqual(kinds.members(SET, { limit: 1, after: utf8('x') }).map(text), ['y'])
  })

  it('reports the expiry on a hash, and not on its fields', () => {
    const [{ kind, size, expiresAt } = {}] = new EntryReader().getEntry(
      driver.map,
      'hash',
      NOW,
    )!.siblings
    assert.deepEqual([kind, size, expiresAt], ['hash', 3, NOW + 100])
    assert.ok(!('expiresAt' in kinds.field(HASH, utf8('x'))!.siblings[0]!))
  })

  it('returns no field or member of an expired key', () => {
    time.setWallClock(NOW + 100)
    assert.deepEqual([kinds.fields(HASH, { limit: 9 }), kinds.members(SET, { limit: 9 })], [[], []])
    assert.deepEqual([kinds.field(HASH, utf8('x')), kinds.has(SET, utf8('x'))], [undefined, false])
  })

  it('identifies a writer by peer id, or by peer id hash after eviction from the id cache', () => {
    const views = new EntryReader()
    const writer = () => views.getEntry(driver.map, 'k', NOW)?.siblings[0]?.writer
    views.registerPeerId('a')
    for (let i = 1; i < 4_096; i++) views.registerPeerId(`peer ${i}`)
    assert.equal(writer(), 'a')
    views.registerPeerId('one more')
    assert.equal(writer(), toHex(toBinaryString(peerHash('a'))))
  })
})
