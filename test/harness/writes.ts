/** Puts and deletes without a daemon. */
import { runCommandStep } from '../../src/core/data-types/write/command-step.ts'
import { OperationBatch } from '../../src/core/data-types/write/operation-batch.ts'
import type { LocalResult } from '../../src/core/data-types/write/operation-batch.ts'
import type { LocalMutation } from '../../src/core/data-types/write/put-delete.ts'
import type { WriterState } from '../../src/core/dots/writer.ts'
import type { Change } from '../../src/core/map/change.ts'
import type { Delta } from '../../src/core/map/delta.ts'
import type { Hash } from '../../src/core/items/item.ts'
import type { WriteRejection, WriteLimits } from '../../src/core/memory/write-rejection.ts'
import type { CoreDriver } from '../../src/daemon/engine/core-driver.ts'

export async function writeTo(
  driver: Pick<CoreDriver, 'submitCommand'>,
  mutations: readonly LocalMutation[],
): Promise<LocalResult[]> {
  const operations = new OperationBatch(mutations)
  const request = operations.toWriteRequest()
  return operations.results(await driver.submitCommand(request.run, request))
}

/** Adds one atomic write to a change. */
export function applyWrite(
  change: Change,
  mutations: readonly LocalMutation[],
  writer: WriterState,
  wall: number,
  hash: Hash,
  limits: WriteLimits,
): { results: LocalResult[]; deltas: readonly Delta[] } | WriteRejection {
  const operations = new OperationBatch(mutations)
  const clock = { wall, latestWall: wall, clockInDoubt: false }
  const done = runCommandStep(
    { ...clock, change, writer, hash, limits, isWhole: true },
    operations.toWriteRequest().run,
  )
  if ('refusal' in done) return done.refusal
  const { deltas, removed } = done
  return { results: operations.results({ dots: deltas.map(({ dot }) => dot), removed }), deltas }
}
