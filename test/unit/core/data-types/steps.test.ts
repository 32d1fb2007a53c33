/** A write that takes several commits ends alike, wherever its steps end. */
import assert from 'node:assert/strict'
import {
  createCommittedView,
  decideOnce,
  getRankIndex,
  listElementValue,
  makeCopyOrRenameCommand,
  makeExpireCommand,
  OperationBatch,
  Pipeline,
  pushElements,
  Yield,
} from '../../../../src/core/data-types/index.ts'
import type { Command } from '../../../../src/core/data-types/index.ts'
import { runCommandStep } from '../../../../src/core/data-types/write/command-step.ts'
import { fromBinaryString, toBinaryString } from '../../../../src/core/dots/bytes.ts'
import { Change } from '../../../../src/core/map/change.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { hash, SETTINGS, START_WALL_MS as wall } from '../../../harness/fleet.ts'

const MiB = 1024 * 1024

class Writer {
  readonly replica = new Replica(hash)
  readonly #writer = { actor: 'a'.repeat(16), head: 0 }

  /** Returns the number of commits. */
  run(command: Command<unknown>): number {
    const limits = { ...SETTINGS.limits, valueBytes: 16 * MiB, wholeMutations: 10 }
    const host = { writer: this.#writer, hash, limits, isWhole: false }
    for (let steps = 1; ; steps++) {
      const change = new Change(this.replica, wall)
      const clock = { wall, latestWall: wall, clockInDoubt: false }
      const step = runCommandStep({ ...host, ...clock, change }, command)
      assert.ok('isDone' in step)
      change.apply()
      this.replica.memory.releaseCommitReservations()
      if (step.isDone) return steps
    }
  }

  push(key: string, values: string[]): void {
    this.run((txn) => pushElements(txn, key, 'right', values.map(fromBinaryString)))
  }

  list(key: string): string[] {
    const view = createCommittedView(this.replica)
    const ranks = getRankIndex(view, key, 'list', wall)
    return ranks
      .slice(0, ranks.size)
      .map((part) => toBinaryString(listElementValue(view, key, part, wall)!))
  }
}

describe('a write of several commits', () => {
  it('decides once, and again only if the decision itself yields', () => {
    const calls: string[] = []
    const yieldAtFirst = (name: string): void => {
      calls.push(name)
      if (calls.indexOf(name) === calls.length - 1) throw new Yield()
    }
    new Writer().run(
      decideOnce<void>(() => {
        yieldAtFirst('decide')
        return () => yieldAtFirst('work')
      }),
    )
    assert.deepEqual(calls, ['decide', 'decide', 'work', 'work'])
  })

  it('renames a list with a TTL exactly, although a commit ends at its first element', () => {
    const commits = new Set<number>()
    for (let oldSize = 738; oldSize < 748; oldSize++) {
      const writer = new Writer()
      writer.push('to', Array.from({ length: oldSize }, String))
      writer.push('from', ['a', 'b'])
      writer.run(makeExpireCommand('from', wall + 60_000))
      commits.add(writer.run(makeCopyOrRenameCommand({ from: 'from', to: 'to', isMove: true })))
      assert.deepEqual(writer.list('to'), ['a', 'b'], `over ${oldSize} elements`)
    }
    assert.deepEqual([...commits], [1, 2], 'the sizes must span the end of a commit')
  })

  it('gives a put a commit of its own if it lacks memory behind others in a pipeline', () => {
    const writer = new Writer()
    writer.replica.memory.requests.setFreeMemoryProbe(() => ({ heap: MiB, all: 10 * MiB }))
    const puts = ['a', 'b'].map((key) => {
      const put = new OperationBatch([{ op: 'put', key, value: new Uint8Array(2 * MiB) }])
      return { run: put.toWriteRequest().run, reset() {} }
    })
    const pipeline = new Pipeline<unknown>(puts, (error) => error)
    const commits = writer.run(pipeline.run)
    assert.deepEqual([pipeline.outcomes, commits], [[undefined, undefined], 2])
  })
})
