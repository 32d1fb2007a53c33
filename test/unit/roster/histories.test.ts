/** Random histories with partitions, broken links, two admin machines, and removed members that keep trying. */
import assert from 'node:assert/strict'
import { peerRemovalConfirmations } from '../../../src/roster/admin/views.ts'
import { Seeded } from '../../harness/seeded.ts'
import { Machine, meet } from './machines.ts'
import { SCALE } from '../../harness/scale.ts'

const HISTORIES = 12 * SCALE
const STEPS = 60

class History {
  readonly #random: Seeded
  readonly #admins: Machine[]
  /** What the operators have done, kept apart from any roster. */
  readonly #members: Set<Machine>
  readonly #outsiders: Machine[] = []
  readonly #tickets = new Map<Machine, string>()
  #side = new Set<Machine>()

  constructor(seed: number, admins: Machine[]) {
    this.#random = new Seeded(seed)
    this.#admins = admins
    this.#members = new Set(admins)
  }

  get #all(): Machine[] {
    return [...this.#members, ...this.#outsiders]
  }

  async step(): Promise<void> {
    const random = this.#random
    const [admin, dice] = [random.pick(this.#admins), random.float()]
    if (dice < 0.1) this.#side = new Set(this.#all.filter(() => random.chance(0.5)))
    else if (dice < 0.25) await this.#join(admin)
    else if (dice < 0.35) await this.#remove(admin)
    else if (dice < 0.45) await this.#tryAgain()
    else {
      const [a, b] = random.some(this.#all, 2) as [Machine, Machine]
      if (this.#side.has(a) !== this.#side.has(b)) return
      await meet(a, b, random.chance(0.2) ? random.int(0, 2) : Infinity)
    }
  }

  async #join(admin: Machine): Promise<void> {
    const ticket = await admin.ticket(`m${this.#random.int(0, 5)}`, { uses: 2 })
    const member = await admin.redeem(ticket, await admin.outsider())
    this.#members.add(member)
    this.#tickets.set(member, ticket)
  }

  async #remove(admin: Machine): Promise<void> {
    const known = this.#all.filter((one) => !this.#admins.includes(one) && admin.admits(one))
    if (known.length === 0) return
    const one = this.#random.pick(known)
    await admin.remove(one)
    if (this.#members.delete(one)) this.#outsiders.push(one)
  }

  /** With all that it had, under a new peer id: its roster, and its ticket at each admin machine that knows of the removal. */
  async #tryAgain(): Promise<void> {
    if (this.#outsiders.length === 0) return
    const old = this.#random.pick(this.#outsiders)
    const next = await old.outsider()
    for (const { signed } of old.roster.recordsMissingFrom([]))
      await next.roster.mergeRecord(signed)
    this.#outsiders.push(next)
    for (const admin of this.#admins) {
      if (admin.roster.membershipOf(old.peer) !== 'removed') continue
      await assert.rejects(admin.redeem(this.#tickets.get(old)!, next), { code: 'TICKET_REFUSED' })
    }
  }

  async check(): Promise<void> {
    const members = [...this.#members]
    const everybodyMeets = async (): Promise<void> => {
      for (const one of [...this.#all, ...members]) {
        for (const admin of this.#admins) if (admin !== one) await meet(one, admin)
      }
    }
    await everybodyMeets()
    for (const one of members) await one.confirm()
    await everybodyMeets()
    const expected = members.map(({ peer }) => peer).sort()
    for (const one of members) {
      assert.deepEqual(
        one.roster
          .members()
          .map(({ peer }) => peer)
          .sort(),
        expected,
      )
      assert.deepEqual(one.names(), members[0]!.names())
      assert.ok(
        peerRemovalConfirmations(one.roster).removed.every(({ unconfirmed }) => unconfirmed === 0),
      )
    }
  }
}

describe('roster replicas', function () {
  this.timeout(60_000 + HISTORIES * 1_000)

  it(`converge on the correct members in ${HISTORIES} random histories`, async () => {
    for (let seed = 1; seed <= HISTORIES; seed++) {
      const first = await Machine.found()
      const history = new History(seed, [first, await first.add('second')])
      try {
        for (let step = 0; step < STEPS; step++) await history.step()
        await history.check()
      } catch (cause) {
        throw new Error(`seed ${seed}: ${String(cause)}`, { cause })
      }
    }
  })
})
