/** Purging in isolation, when some expired items must be retained. */
import assert from 'node:assert/strict'
import { Change } from '../../../../src/core/map/change.ts'
import { makeRegister } from '../../../harness/registers.ts'
import { ExpiryPurger } from '../../../../src/core/expiry/expiry-purger.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import type { Now } from '../../../../src/core/base/now.ts'
import { EngineContext } from '../../../../src/core/context/engine-context.ts'
import { EMPTY_META } from '../../../../src/core/map/records/record-layout.ts'
import { engineOptions } from '../../../harness/driver.ts'
import { SETTINGS as DEFAULTS } from '../../../harness/fleet-options.ts'
import { hash } from '../../../harness/fleet.ts'

const SETTINGS = { skew: 1_000, grace: 1_000, purgeInterval: 30_000 }
const OPTIONS = engineOptions('a', { ...DEFAULTS, expiry: SETTINGS })
const ITEMS = 1_000

/** Items that have all expired, and a daemon that keeps some of them. */
class Expired {
  readonly replica = new Replica(hash)
  readonly now: Now = { wall: 1_000_000, mono: 0 }
  readonly #engine = new EngineContext(OPTIONS, this.replica, EMPTY_META, this.now)
  readonly purge = new ExpiryPurger(this.#engine, {
    mustKeepItem: (item) => this.#keeps(item.counter),
    onKeysChanged: () => undefined,
    arePurgesTentative: () => false,
  })
  passes = 0
  #keeps: (counter: number) => boolean = () => false

  constructor() {
    this.#engine.clock.recordPeerOffset('b', 0)
    const change = new Change(this.replica)
    for (let counter = 1; counter <= ITEMS; counter++) {
      const dot = { actor: 'a'.repeat(16), counter }
      const value = new Uint8Array(0)
      // Many expire at the same moment.
      const expiry = 1_000 + Math.floor(counter / 300)
      change.add(makeRegister({ ...dot, key: `${counter}`, value, ms: 1, tick: 0, expiry }, hash))
    }
    change.apply()
  }

  /** Lets the time pass, and runs whatever is due in it. */
  pass(ms: number, keeps: (counter: number) => boolean): void {
    this.#keeps = keeps
    const end = this.now.mono + ms
    for (;;) {
      const at = this.purge.nextWakeupAt(this.now)
      if (at > end) break
      this.#advance(at)
      this.passes++
      assert.ok(this.passes <= ITEMS, 'it runs again and again')
      this.purge.afterEvents(this.now)
      this.#commit()
    }
    this.#advance(end)
  }

  #commit(): void {
    const { commits } = this.#engine
    if (!commits.mayBeginCommit) return
    const change = new Change(this.replica)
    commits.beginCommit(change)
    change.apply()
    commits.endCommit(true)
  }

  #advance(mono: number): void {
    this.now.wall += mono - this.now.mono
    this.now.mono = mono
  }
}

describe('a purge of expired items', () => {
  it('is not blocked by one item that may not be purged yet', () => {
    const map = new Expired()
    map.pass(SETTINGS.purgeInterval + 1_000, (counter) => counter === 100)
    assert.equal(map.replica.size, 1)
    map.pass(SETTINGS.purgeInterval, () => false)
    assert.equal(map.replica.size, 0)
  })

  it('scans past several batches of items that must be kept, and removes the rest', () => {
    const map = new Expired()
    map.pass(SETTINGS.purgeInterval + 1_000, (counter) => counter <= 600)
    assert.equal(map.replica.size, 600)
  })

  it('rechecks items that may not be purged yet only once per purge interval', () => {
    const map = new Expired()
    map.pass(SETTINGS.purgeInterval + 1_000, () => true)
    const { passes } = map
    assert.ok(passes >= 4 && passes <= 5, `${passes} passes`)
    map.pass(SETTINGS.purgeInterval, () => true)
    assert.equal(map.passes, 2 * passes)
    assert.equal(map.replica.size, ITEMS)
  })
})
