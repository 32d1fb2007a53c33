/** Daemons that are partitioned, restarted and put back to older disks, while clients write and time passes. */
import type { Delta } from '../../../../../src/core/map/delta.ts'
import { createCommittedView } from '../../../../../src/core/data-types/read/reading.ts'
import { TOMBSTONE_RETENTION_MS } from '../../../../../src/core/data-types/counter/shards.ts'
import { setScore } from '../../../../../src/core/data-types/types/sorted-set.ts'
import type { Item } from '../../../../../src/core/items/item.ts'
import { applyDelta } from '../../../../../src/core/map/delta.ts'
import { CheckFailure } from '../../../../harness/checks/check-failure.ts'
import { checkRanks } from '../../../../harness/checks/ranks.ts'
import { Seeded } from '../../../../harness/seeded.ts'
import { Account } from './account.ts'
import { Clients } from './clients.ts'
import { COUNTERS, nameOf, SCORE } from './places.ts'
import { pull } from './pull.ts'
import { copyOf, GRACE, Site, UNIT } from './site.ts'
import type { Surroundings } from './site.ts'

const BEGIN = 1_700_000_000_000

/** Some increments merge a share into one item again, as a daemon of the previous release may. */
function drawCounterSizes(random: Seeded): Surroundings['counterSizes'] {
  const shards = random.pick([1, 1, 2, 8, Infinity])
  const mergeChance = random.pick([0, 0, 0.1])
  return {
    summaryBytes: random.pick([1, 1, 200, 2048]),
    shardsPerItem: () => (random.chance(mergeChance) ? Infinity : shards),
  }
}

export class ModelCluster implements Surroundings {
  now = BEGIN
  readonly counterSizes: Surroundings['counterSizes']
  readonly log: string[] = []
  readonly #random: Seeded
  readonly #account = new Account()
  readonly #clients: Clients
  readonly #sites: Site[]
  readonly #busy: number
  readonly #restless: number
  readonly #loss: number
  readonly #hasCopies: boolean
  readonly #hasBadClocks: boolean
  /** Its daemons are short of memory. */
  readonly #isShort: boolean
  #runs = 0
  #net: { to: Site; deltas: Delta[] }[] = []
  #pulls: { a: Site; b: Site; steps: Generator<void> }[] = []

  constructor(seed: number) {
    const random = new Seeded(seed, 'counting')
    this.#random = random
    const count = random.int(2, 4)
    this.#busy = 0.1 + random.float() * 0.25
    this.#restless = random.float() * 0.08
    this.#loss = random.float() * 0.9
    const resetRate = random.float() * 0.3
    this.#hasCopies = random.chance(0.5)
    this.#hasBadClocks = random.chance(0.3)
    // An older disk can undo a reset whose tombstone was deleted early (K18).
    this.#isShort = !this.#hasCopies && seed % 2 === 0
    this.counterSizes = drawCounterSizes(new Seeded(seed, 'counter sizes'))
    const say = this.#say.bind(this)
    this.#clients = new Clients({ random, account: this.#account, resetRate, say })
    this.#sites = Array.from({ length: count }, (_, slot) => new Site(slot, this))
  }

  nextRun(): number {
    return this.#runs++
  }

  removed(site: Site, items: readonly Item[]): void {
    this.#account.removed(site, items)
  }

  committed(from: Site, deltas: Delta[]): void {
    this.#account.renewed(deltas)
    for (const to of this.#sites) {
      if (to !== from && !this.#random.chance(this.#loss)) this.#net.push({ to, deltas })
    }
  }

  run(): void {
    this.#addRivals()
    const epochs = this.#random.int(1, 4)
    for (let epoch = 1; epoch <= epochs; epoch++) {
      const steps = this.#random.int(50, 300)
      for (let i = 0; i < steps; i++) {
        this.#step()
        if (i % 10 === 0) this.#checkRanks()
        if (this.#isShort && i % 7 === 0) this.#random.pick(this.#sites).forgetResets()
      }
      this.#heal()
      this.#check(`epoch ${epoch}`)
      // Daemons compact, the tombstones of resets expire, and earlier runs ended long ago.
      for (const pause of [
        0,
        TOMBSTONE_RETENTION_MS / 2 + UNIT,
        TOMBSTONE_RETENTION_MS / 2 + GRACE,
      ])
        this.#rest(pause)
      this.#check(`epoch ${epoch}, when traces are gone`)
    }
    // A clock that was weeks ahead has made tombstones that last that much longer.
    for (let round = 0; round < 12; round++) {
      this.#rest(TOMBSTONE_RETENTION_MS / 2 + GRACE)
      this.#check('at last')
    }
    const site = this.#sites[0]!
    for (const place of [...COUNTERS, SCORE]) {
      const isLeft = site.replica.siblings(nameOf(place)).length > 0
      if (isLeft && site.value(place) === undefined) {
        throw new CheckFailure('leftovers', 'something stays of a counter that is gone')
      }
    }
  }

  #check(when: string): void {
    this.#account.check(this.#sites, when)
    this.#checkRanks()
  }

  /** Enough members for an index of ranks. */
  #addRivals(): void {
    this.#sites[0]!.write((txn) => {
      for (let score = -3; score < 6; score++) setScore(txn, SCORE.key, `rival ${score}`, score)
    })
    this.#heal()
  }

  /** A clock can also jump while the daemon runs, and then tombstones seem to have expired. */
  #checkRanks(): void {
    const { replica, wall } = this.#random.pick(this.#sites)
    const jump = this.#hasBadClocks ? this.#random.pick([0, 0, 3 * TOMBSTONE_RETENTION_MS]) : 0
    checkRanks(createCommittedView(replica), SCORE.key, 'score', wall + jump)
  }

  #say(site: Site, text: string): void {
    this.log.push(`${(this.now - BEGIN) / UNIT} ${site.writer.actor} ${text}`)
  }

  #step(): void {
    const random = this.#random
    this.now += UNIT
    const x = random.float()
    if (x < this.#busy) return this.#clients.operate(random.pick(this.#sites))
    if (x < 0.5 && this.#net.length > 0) return this.#deliver()
    if (x < 0.58) {
      const [asker, answerer] = random.some(this.#sites, 2) as [Site, Site]
      const steps = pull({ asker, answerer, random, mayBreak: true })
      this.#pulls.push({ a: asker, b: answerer, steps })
    } else if (x < 0.6) random.pick(this.#sites).tidy(this.#sites)
    else if (x < 0.62) random.pick(this.#sites).save()
    else if (x < 0.62 + this.#restless) this.#restart(random.pick(this.#sites))
    else if (this.#pulls.length > 0) {
      const at = random.int(0, this.#pulls.length - 1)
      if (this.#pulls[at]!.steps.next().done === true) this.#pulls.splice(at, 1)
    }
  }

  /** Some message, and sometimes once more later. */
  #deliver(): void {
    const at = this.#random.int(0, this.#net.length - 1)
    const { to, deltas } = this.#net[at]!
    if (this.#random.chance(0.9)) this.#net.splice(at, 1)
    to.change((change) => {
      for (const delta of deltas) {
        applyDelta(change, delta.item ? { ...delta, item: copyOf(delta.item) } : delta)
      }
    })
  }

  /** A power loss. If another disk has everything that this one has, also an older image of it, or a copy of another one's. */
  #restart(site: Site): void {
    const random = this.#random
    if (this.#hasBadClocks) site.skew = random.pick([0, 0, 0, -3, 3]) * TOMBSTONE_RETENTION_MS
    this.#pulls = this.#pulls.filter(({ a, b }) => a !== site && b !== site)
    site.load(site.synced)
    this.#say(site, 'restarts')
    if (!this.#hasCopies) return
    if (random.chance(0.5)) site.images.push(site.image())
    const witness = this.#sites.find((other) => other !== site && other.hasAllOf(site))
    if (witness === undefined || random.chance(0.3)) return
    witness.save()
    const images = site.images.filter(({ at }) => this.now - at < TOMBSTONE_RETENTION_MS / 2)
    if (images.length > 0 && random.chance(0.7)) {
      site.load(random.pick(images))
      return this.#say(site, 'begins from an older image')
    }
    const other = random.pick(this.#sites)
    site.peer = other.peer
    site.load(other.image())
    this.#say(site, `begins from a copy of ${other.writer.actor}`)
  }

  /** All learn everything. */
  #heal(): void {
    const random = this.#random
    this.#net = []
    this.#pulls = []
    for (let round = 0; round < 2; round++) {
      for (const asker of this.#sites) {
        for (const answerer of this.#sites) {
          if (asker === answerer) continue
          for (const _ of pull({ asker, answerer, random, mayBreak: false }));
        }
      }
    }
    for (const site of this.#sites) {
      site.skew = 0
      site.save()
    }
  }

  /** Time passes without faults. */
  #rest(pause: number): void {
    this.now += pause
    for (const site of this.#sites) {
      site.purge()
      site.tidy(this.#sites)
    }
    this.#heal()
  }
}
