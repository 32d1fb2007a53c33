/** What the change log tells a peer about the items that its missing writes have removed (O5). */
import assert from 'node:assert/strict'
import type { Range } from '../../../../src/core/dots/intervals.ts'
import { Change } from '../../../../src/core/map/change.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import {
  encodeSupersededLogEntry,
  findSupersededDots,
} from '../../../../src/core/map/watermarks/superseded-log.ts'
import { hash } from '../../../harness/fleet.ts'

const [A, B] = ['a'.repeat(16), 'b'.repeat(16)]

/** A replica whose log has one commit for each write. Each write removed its predecessor's item. */
function replicaThatLogged(writes: readonly (readonly [string, number])[]): Replica {
  const replica = new Replica(hash)
  const { changes, context } = replica
  const { added, removed, mutations } = new Change(replica)
  changes.startAtState('-'.repeat(8))
  for (const [index, [actor, counter]] of writes.entries()) {
    context.add(actor, [1, counter])
    const logEntryOfSupersededDots = encodeSupersededLogEntry(
      new Map([[actor, [counter, counter]]]),
      new Map([[actor, [counter - 1, counter - 1]]]),
    )
    const change = { added, removed, mutations, watermarks: { logEntryOfSupersededDots } }
    changes.addEntryToBatch({ puts: [], deletes: [] }, change, String(index).padStart(8))
    changes.onCommitted()
  }
  return replica
}

const writesOf = (actor: string, from: number, to: number): [string, number][] =>
  Array.from({ length: to - from + 1 }, (_, index) => [actor, from + index])

const find = (replica: Replica, actor: string, range: Range): unknown =>
  findSupersededDots(replica, new Map([[actor, range]]))

describe('the log of superseded dots', () => {
  it('answers for all writes back to its oldest commit', () => {
    const replica = replicaThatLogged(writesOf(A, 5, 9))
    assert.deepEqual(find(replica, A, { from: 5, to: 9 }), new Map([[A, [4, 8]]]))
    assert.deepEqual(find(replica, A, { from: 8, to: 9 }), new Map([[A, [7, 8]]]))
  })

  it('does not answer for a write from before the log, whoever made the oldest commit', () => {
    const replica = replicaThatLogged([...writesOf(B, 5, 6), ...writesOf(A, 5, 9)])
    assert.equal(find(replica, A, { from: 4, to: 9 }), undefined)
    assert.equal(find(replica, B, { from: 4, to: 6 }), undefined)
    assert.deepEqual(find(replica, A, { from: 5, to: 9 }), new Map([[A, [4, 8]]]))
  })

  it('is not read through for a newcomer whose first writes it has lost', () => {
    const replica = replicaThatLogged(writesOf(A, 2, 1_000))
    replica.changes.supersededDotsNewestFirst = () => assert.fail('the log was read')
    assert.equal(find(replica, A, { from: 1, to: 1_000 }), undefined)
  })
})
