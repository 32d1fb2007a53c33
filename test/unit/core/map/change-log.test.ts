/** The change log in isolation: what survives a restart, and its size limits. */
import assert from 'node:assert/strict'
import { Change } from '../../../../src/core/map/change.ts'
import {
  ChangeLog,
  isChangeLogRecord,
  decodeWatermarksRecord,
} from '../../../../src/core/map/change-log/change-log.ts'
import { makeRegister } from '../../../harness/registers.ts'
import {
  encodeReplica,
  encodeBatch,
  mapStateIdAfterBatch,
  currentMapStateId,
} from '../../../../src/core/map/records/records.ts'
import { Loader } from '../../../../src/core/map/records/loader.ts'
import type { ReplicaMeta } from '../../../../src/core/map/records/record-layout.ts'
import type { RawRecord } from '../../../../src/core/map/records/raw-batch.ts'
import { NoOpRewriteIndex } from '../../../../src/core/map/change-log/no-op-rewrite-index.ts'
import type { NoOpRewrite } from '../../../../src/core/map/change-log/no-op-rewrite-index.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { hash } from '../../../harness/fleet.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { SimDisk } from '../../../harness/sim-disk.ts'

const HEARSAY = 'h'.charCodeAt(0)
const ACTOR = 'a'.repeat(16)
const SMALL = { entries: 16, bytes: 4096 }

/** A map in memory and on a disk, as an engine keeps them. */
class Written {
  replica = new Replica(hash)
  readonly disk = new SimDisk()
  #counter = 0
  #meta: ReplicaMeta = { completeAsOf: 0, clock: 0, lossAt: 0 }
  readonly #limits: typeof SMALL | undefined
  log!: ChangeLog

  /** Without limits, the log is the replica's own. */
  constructor(limits?: typeof SMALL) {
    this.#limits = limits
    for (const batch of encodeReplica(this.replica, this.#meta, new Uint8Array(16), hash)) {
      this.disk.write(batch)
    }
    this.#begin()
  }

  get state(): string {
    return this.log.state
  }

  #begin(): void {
    this.log = this.replica.changes
    if (this.#limits !== undefined) {
      this.log = new ChangeLog(this.#limits)
      for (const record of this.entries()) this.log.loadEntry(record)
    }
    this.log.startAtState(currentMapStateId(this.replica, this.#meta, hash))
  }

  entries(): RawRecord[] {
    const records = this.disk
      .records()
      .filter((one) => one.key[0] === HEARSAY && isChangeLogRecord(one))
    return records.filter((one) => decodeWatermarksRecord(one) === undefined)
  }

  commit(run: (change: Change) => void, noOpRewrittenKeys = new Set<string>()): void {
    const change = new Change(this.replica)
    change.forceCommit()
    run(change)
    this.#meta.clock++
    const batch = encodeBatch(change, this.#meta, hash)
    const { added, removed, mutations, watermarks } = change
    this.log.addEntryToBatch(
      batch,
      { added, removed, mutations, noOpRewrittenKeys, watermarks },
      mapStateIdAfterBatch(batch),
    )
    this.disk.write(batch)
    this.disk.sync()
    change.apply()
    this.log.onCommitted()
  }

  put(...keys: string[]): void {
    this.#write(keys)
  }

  /** Writes keys again that read as before. */
  renew(...keys: string[]): void {
    this.#write(keys, new Set(keys))
  }

  #write(keys: readonly string[], noOpRewrittenKeys?: Set<string>): void {
    this.commit((change) => {
      for (const key of keys) {
        for (const item of change.siblings(key)) change.remove(item)
        const dot = { actor: ACTOR, counter: ++this.#counter }
        const value = new Uint8Array(0)
        change.add(makeRegister({ ...dot, key, value, ms: 1, tick: 0, expiry: 0 }, hash))
      }
    }, noOpRewrittenKeys)
  }

  delete(...keys: string[]): void {
    this.commit((change) => {
      for (const item of keys.flatMap((key) => change.siblings(key))) change.remove(item)
    })
  }

  restart(): void {
    const loader = new Loader(hash)
    loader.add(this.disk.records())
    const { replica, meta, damage } = loader.finish()
    assert.deepEqual(damage, [])
    this.replica = replica
    this.#meta = { ...meta }
    this.#begin()
  }

  /** Every key that changed; undefined if that is not known. */
  since(state: string): string[] | undefined {
    const keys = new Set<string>()
    for (let at = state; ;) {
      const some = this.log.since(at, this.replica, 10)
      if (some === undefined) return undefined
      for (const key of some.keys) keys.add(key)
      if (some.state === this.state) return [...keys].sort()
      at = some.state
    }
  }
}

/** What a map does, and which keys have changed since a step of it: every step is compared with every later one. */
class Account {
  readonly #steps: { named: string[]; added: string[]; old: string[]; fresh: string[] }[] = []

  /** Does one step of a map, which names keys or writes them again. */
  note(map: Written, kind: 'put' | 'delete' | 'renew', keys: string[]): void {
    const dots = (): string[] =>
      keys.flatMap((key) => map.replica.siblings(key).map(({ counter }) => `${counter}`))
    const old = dots()
    map[kind](...keys)
    const now = dots()
    this.#steps.push({
      named: kind === 'delete' && old.length > 0 ? keys : [],
      added: kind === 'put' ? now : [],
      old: kind === 'renew' ? old : [],
      fresh: kind === 'renew' ? now : [],
    })
  }

  since(step: number, map: Written): string[] {
    const later = this.#steps.slice(step)
    const keys = new Set(later.flatMap(({ named }) => named))
    const known = new Set(later.flatMap(({ added }) => added))
    for (const { old, fresh } of later) {
      if (old.some((dot) => known.has(dot))) for (const dot of fresh) known.add(dot)
    }
    for (const { key, counter } of map.replica.fromKey(''))
      if (known.has(`${counter}`)) keys.add(key)
    return [...keys].sort()
  }
}

describe('the change log', () => {
  it('matches a naive model in random histories of puts, deletes and rewrites that change no value', () => {
    for (let seed = 1; seed <= 20; seed++) {
      const random = new Seeded(seed)
      const below = (end: number): number => Math.floor(random.float() * end)
      const map = new Written()
      const account = new Account()
      const states: string[] = []
      for (let step = 0; step < 120; step++) {
        states.push(map.state)
        const keys = new Set(Array.from({ length: 1 + below(3) }, () => `key ${below(40)}`))
        const held = [...keys].filter((key) => map.replica.siblings(key).length > 0)
        const kind =
          held.length === 0 ? 'put' : (['put', 'renew', 'renew', 'delete'] as const)[below(4)]!
        account.note(map, kind, kind === 'put' ? [...keys] : held)
        if (below(50) === 0) map.restart()
      }
      for (const [step, state] of states.entries()) {
        assert.deepEqual(map.since(state), account.since(step, map), `seed ${seed}, step ${step}`)
      }
    }
  })

  it('lists changed keys with a linear number of lookups when keys are repeatedly rewritten with unchanged values', () => {
    const map = new Written()
    const begun = map.state
    const rounds = 200
    for (let round = 0; round < rounds; round++) {
      map.put('session: seen')
      map.renew('session: name', 'session: seen')
    }
    let lookups = 0
    const held = {
      fromDot: (actor: string, from: number) => {
        lookups++
        return map.replica.fromDot(actor, from)
      },
    }
    const found = map.log.since(begun, held, 1000)
    assert.deepEqual([...found!.keys].sort(), ['session: name', 'session: seen'])
    assert.equal(found!.state, map.state)
    assert.ok(lookups <= 2 * rounds, `${lookups} lookups`)
  })

  it('indexes rewrites that change no value, so that 500 lookups read each rewrite only once', () => {
    let looks = 0
    const renewals = Array.from({ length: 500 }, (_, i): NoOpRewrite => {
      const old = new Map([[ACTOR, [2 * i + 1, 2 * i + 1]]])
      return {
        logEntry: '',
        newDots: new Map(),
        get oldDots() {
          looks++
          return old
        },
      }
    })
    const index = new NoOpRewriteIndex(renewals)
    for (const [i, renewal] of renewals.entries()) {
      const dots = new Map([[ACTOR, [2 * i + 1, 2 * i + 2]]])
      assert.deepEqual([...index.findRewritesTransitively(dots, new Set())], [renewal])
    }
    assert.equal(looks, renewals.length)
  })

  it('lists the keys written or deleted since a position, also after a restart', () => {
    const map = new Written()
    const begun = map.state
    map.put('a', 'b')
    map.put('c')
    const later = map.state
    map.put('b', 'd')
    map.delete('a')
    const now = map.state
    for (const again of [false, true]) {
      if (again) map.restart()
      assert.equal(map.state, now)
      assert.deepEqual(map.since(begun), ['a', 'b', 'c', 'd'])
      assert.deepEqual(map.since(later), ['a', 'b', 'd'])
      assert.deepEqual(map.since(now), [])
      assert.equal(map.since('12345678'), undefined)
    }
  })

  it('cannot resume from a watch cursor if a later commit was not logged (as in release 0.1.0)', () => {
    const map = new Written()
    map.put('a')
    const before = map.state
    const change = new Change(map.replica)
    change.forceCommit()
    map.disk.write(encodeBatch(change, { completeAsOf: 0, clock: 99, lossAt: 0 }, hash))
    map.restart()
    assert.equal(map.since(before), undefined)
    const after = map.state
    map.put('b')
    map.restart()
    assert.equal(map.since(before), undefined)
    assert.deepEqual(map.since(after), ['b'])
  })

  it('survives a rewrite of the store', () => {
    const map = new Written()
    const begun = map.state
    map.put('a')
    map.put('b')
    const meta = { completeAsOf: 0, clock: 2, lossAt: 0 }
    const batches = [...encodeReplica(map.replica, meta, new Uint8Array(16), hash)]
    map.disk.restore(new Map())
    for (const batch of batches) map.disk.write(batch)
    map.restart()
    assert.deepEqual(map.since(begun), ['a', 'b'])
  })

  it('evicts the oldest commits at its entry limit', () => {
    const map = new Written(SMALL)
    const states = [map.state]
    for (let i = 1; i <= 3 * SMALL.entries; i++) {
      map.put(`key ${i}`)
      states.push(map.state)
      if (i % 7 === 0) map.restart()
      const known = states.map((state) => map.since(state)?.length)
      const expected = states.map((_, at) => (i - at <= SMALL.entries ? i - at : undefined))
      assert.deepEqual(known, expected)
      assert.equal(map.entries().length, Math.min(i, SMALL.entries))
    }
  })

  it('evicts the oldest commits when deleted keys exceed its byte limit', () => {
    const map = new Written(SMALL)
    const keys = Array.from({ length: 10 }, (_, i) => String(i).padStart(100, '0'))
    const states: string[] = []
    for (let round = 0; round < 30; round++) {
      map.put(...keys)
      map.delete(...keys)
      states.push(map.state)
      if (round % 7 === 0) map.restart()
      const bytes = map.entries().reduce((sum, { value }) => sum + value.length, 0)
      assert.ok(bytes <= (SMALL.bytes * 4) / 3 + 4 * SMALL.entries, `${bytes} bytes`)
    }
    assert.equal(map.since(states.at(-5)!), undefined)
    assert.deepEqual(map.since(states.at(-3)!), keys)
  })
})
