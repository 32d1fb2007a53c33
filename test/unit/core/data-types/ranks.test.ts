/**
 * The rank index matches the subkeys in every view: committed, inside a transaction, and after a
 * rejected write.
 */
import { removeKey } from '../../../../src/core/data-types/index.ts'
import * as fc from 'fast-check'
import { createCommittedView } from '../../../../src/core/data-types/keys/map-view.ts'
import type { MapView } from '../../../../src/core/data-types/keys/map-view.ts'
import {
  popElement,
  pushElements,
  makeTrimListCommand,
} from '../../../../src/core/data-types/types/list.ts'
import { incrementScore, setScore } from '../../../../src/core/data-types/types/sorted-set.ts'
import { runCommandStep } from '../../../../src/core/data-types/write/command-step.ts'
import {
  removeCollectionElement,
  makeExpireCommand,
} from '../../../../src/core/data-types/write/key-writes.ts'
import type { Command } from '../../../../src/core/data-types/write/transaction.ts'
import { RefusedWrite } from '../../../../src/core/data-types/write/refusals.ts'
import { Change } from '../../../../src/core/map/change.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { checkRanks } from '../../../harness/checks/ranks.ts'
import { hash } from '../../../harness/fleet.ts'

const KEYS = { z: 'score', l: 'list' } as const

function check(view: MapView, wall: number): void {
  for (const [key, tag] of Object.entries(KEYS)) checkRanks(view, key, tag, wall)
}

const member = fc.integer({ min: 0, max: 30 }).map(String)
const score = fc.integer({ min: -3, max: 3 })
const key = fc.constantFrom('z', 'l')
const end = fc.constantFrom('left' as const, 'right' as const)
const write = fc.oneof<fc.Arbitrary<Command<unknown>>[]>(
  fc
    .array(fc.tuple(member, score), { maxLength: 12 })
    .map((all) => (txn) => all.map(([m, s]) => setScore(txn, 'z', m, s))),
  fc.tuple(member, score).map(
    ([m, by]) =>
      (txn) =>
        incrementScore(txn, 'z', m, by / 2),
  ),
  member.map((m) => (txn) => removeCollectionElement(txn, 'z', 'score', m)),
  fc.tuple(end, fc.integer({ min: 1, max: 12 })).map(
    ([at, n]) =>
      (txn) =>
        pushElements(txn, 'l', at, Array(n).fill(Uint8Array.of(n))),
  ),
  end.map((at) => (txn) => popElement(txn, 'l', at)),
  score.map((start) => (txn) => makeTrimListCommand('l', Math.abs(start), -2)(txn)),
  fc.tuple(key, fc.integer({ min: 0, max: 4 })).map(
    ([k, ms]) =>
      (txn) =>
        makeExpireCommand(k, ms && txn.wall + ms)(txn),
  ),
  fc.tuple(key, score).map(
    ([k, n]) =>
      (txn) =>
        n === 0 && removeKey(txn, k),
  ),
)
const transaction = fc.record({
  writes: fc.array(fc.tuple(write, fc.boolean()), { maxLength: 4 }),
  isRefused: fc.integer({ min: 0, max: 4 }).map((n) => n === 0),
})
const commit = fc.record({
  transactions: fc.array(transaction, { maxLength: 4 }),
  fails: fc.integer({ min: 0, max: 6 }).map((n) => n === 0),
  isRead: fc.boolean(),
  /** The clock can go back, too. */
  passMs: fc.integer({ min: -1, max: 3 }),
})

describe('the rank index', () => {
  it('matches the stored elements across commits, rejected writes, failed commits and TTLs', async () => {
    const property = fc.property(fc.array(commit, { minLength: 5, maxLength: 15 }), (commits) => {
      const replica = new Replica(hash)
      const writer = { actor: 'writer'.padEnd(16), head: 0 }
      const limits = { valueBytes: 100, siblings: 8 }
      let wall = 1_800_000_000_000
      for (const { transactions, fails, isRead, passMs } of commits) {
        const change = new Change(replica, wall)
        const host = {
          change,
          writer,
          wall,
          latestWall: wall,
          clockInDoubt: false,
          hash,
          limits,
          isWhole: true,
        }
        for (const { writes, isRefused } of transactions) {
          runCommandStep(host, (txn) => {
            for (const [one, isChecked] of writes) {
              one(txn)
              if (isChecked) check(txn, wall)
            }
            if (isRefused) throw new RefusedWrite('BAD_ARGUMENT', 'refused')
          })
        }
        if (isRead) check(createCommittedView(replica), wall)
        if (!fails) change.apply()
        wall += passMs
      }
      check(createCommittedView(replica), wall)
    })
    await fc.assert(property, { seed: 1, numRuns: 150 })
  })
})
