/** Concurrent pushes are ordered by time, also after a push from a clock that was ahead (K15). */
import assert from 'node:assert/strict'
import { createCommittedView } from '../../../../src/core/data-types/keys/map-view.ts'
import { getRankIndex } from '../../../../src/core/data-types/read/rank-access.ts'
import {
  listElementValue,
  pushElements,
  makeTrimListCommand,
} from '../../../../src/core/data-types/types/list.ts'
import { runCommandStep } from '../../../../src/core/data-types/write/command-step.ts'
import type { Command } from '../../../../src/core/data-types/write/transaction.ts'
import { fromBinaryString, toBinaryString } from '../../../../src/core/dots/bytes.ts'
import type { WriterState } from '../../../../src/core/dots/writer.ts'
import { Change } from '../../../../src/core/map/change.ts'
import { decodeItem } from '../../../../src/core/items/item.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { hash, SETTINGS, START_WALL_MS } from '../../../harness/fleet.ts'

const YEAR_MS = 365 * 86_400_000

for (const end of ['left', 'right'] as const) {
  describe(`a list under concurrent ${end === 'left' ? 'LPUSH' : 'RPUSH'} commands`, () => {
    /** One side of a partition. */
    class Side {
      readonly replica = new Replica(hash)
      readonly #writer: WriterState

      constructor(name: string) {
        this.#writer = { actor: name.padEnd(16, '.'), head: 0 }
      }

      run(ms: number, command: Command<unknown>): void {
        const wall = START_WALL_MS + ms
        const change = new Change(this.replica, wall)
        const clock = { wall, latestWall: wall, clockInDoubt: false }
        const host = { change, writer: this.#writer, hash, limits: SETTINGS.limits, isWhole: false }
        assert.ok('isDone' in runCommandStep({ ...host, ...clock }, command))
        change.apply()
      }

      push(ms: number, ...values: string[]): void {
        this.run(ms, (txn) => pushElements(txn, 'feed', end, values.map(fromBinaryString)))
      }

      /** Takes the elements that it has never seen. */
      merge({ replica }: Side): void {
        const change = new Change(this.replica, START_WALL_MS)
        for (const item of replica.fromKey('')) {
          if (!change.covers(item.actor, item.counter))
            change.add(decodeItem(item.envelope.slice(), hash)!)
        }
        change.apply()
      }

      /** The oldest first. */
      get feed(): string {
        const view = createCommittedView(this.replica)
        const ranks = getRankIndex(view, 'feed', 'list', START_WALL_MS)
        const parts = ranks.slice(0, ranks.size)
        const values = parts.map((part) =>
          toBinaryString(listElementValue(view, 'feed', part, START_WALL_MS)!),
        )
        return (end === 'left' ? values.reverse() : values).join(' ')
      }
    }

    let [busy, quiet] = [new Side('busy'), new Side('quiet')]
    beforeEach(() => ([busy, quiet] = [new Side('busy'), new Side('quiet')]))

    /** The sides part, and meet again. */
    function part(ms: number): void {
      quiet.merge(busy)
      for (const value of ['b1', 'b2', 'b3']) busy.push(ms, value)
      quiet.push(ms + 1_000, 'q1', 'q2')
      busy.push(ms + 2_000, 'b4')
      quiet.push(ms + 3_000, 'q3')
      busy.merge(quiet)
    }
    const BY_TIME = 'b1 b2 b3 q1 q2 b4 q3'

    it('orders new elements chronologically, even if an existing element has a future timestamp', () => {
      busy.push(YEAR_MS, 'future')
      part(0)
      assert.equal(busy.feed, `future ${BY_TIME}`)
    })

    it('orders new elements chronologically, even if a trimmed element had a future timestamp', () => {
      busy.push(YEAR_MS, 'future')
      busy.push(0, 'next')
      const rank = end === 'left' ? 0 : -1
      busy.run(0, (txn) => makeTrimListCommand('feed', rank, rank)(txn))
      part(1_000)
      assert.equal(busy.feed, `next ${BY_TIME}`)
    })

    it('orders new elements chronologically, even if the clock jumped back and forth earlier', () => {
      for (const ms of [YEAR_MS, 0, 3_600_000, 1_000, -YEAR_MS, 60_000]) busy.push(ms, `${ms}`)
      part(2_000)
      assert.equal(busy.feed, `${YEAR_MS} 0 3600000 1000 ${-YEAR_MS} 60000 ${BY_TIME}`)
    })

    it('orders new elements chronologically once the clock has caught up with a future-dated element', () => {
      busy.push(60_000, 'future')
      busy.push(0, 'next')
      part(61_000)
      assert.equal(busy.feed, `future next ${BY_TIME}`)
    })

    it('keeps the elements of each command together, even if an existing element has a future timestamp', () => {
      busy.push(YEAR_MS, 'future')
      quiet.merge(busy)
      busy.push(0, 'b1', 'b2')
      quiet.push(0, 'q1', 'q2')
      busy.merge(quiet)
      assert.match(busy.feed, /^future (b1 b2 q1 q2|q1 q2 b1 b2)$/)
    })
  })
}
