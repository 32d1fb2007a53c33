/** What clients ask for, as one command of the core. */
import { toBinary } from '../../core/dots/bytes.ts'
import { operate, RefusedWrite, writesAsCommand } from '../../core/data-types/index.ts'
import type { Command, Outcome } from '../../core/data-types/index.ts'
import { refuseBySize } from '../../core/map/writes.ts'
import type { Dot } from '../../core/map/item.ts'
import type { LocalMutation, WriteLimits } from '../../core/map/writes.ts'
import type { KindMutation, Mutation, Operation } from '../../api/daemon.ts'

interface Step extends Outcome {
  /** After a put or a delete: the values of the key, which the next write with its token replaces. */
  held?: readonly Dot[]
}

export interface Operated extends Step {
  dots: Dot[]
  removed: Dot[]
}

export function isPlain(operation: Operation): operation is Mutation {
  return operation.op === 'put' || operation.op === 'delete'
}

/** About what it takes while it waits for the disk. */
export function bytesOf(mutation: Operation): number {
  let bytes = 0
  for (const value of Object.values(mutation))
    if (value instanceof Uint8Array) bytes += value.length
  return bytes
}

/**
 * Does the mutations in their order. Where one of several is refused all are, and the refusal names it, counted from 1.
 *
 * `local`: a put or a delete as the core takes it.
 */
export function operating(
  mutations: readonly Operation[],
  limits: WriteLimits,
  local: (mutation: Mutation) => LocalMutation,
): Command<Operated[]> {
  const steps = mutations.map((mutation) =>
    isPlain(mutation) ? plainStep(local(mutation), limits) : kindStep(mutation, limits),
  )
  const done: Operated[] = []
  return (txn) => {
    while (done.length < steps.length) {
      const before = txn.mark()
      const result = named(done.length + 1, steps.length, () => steps[done.length]!(txn))
      done.push({ ...result, ...txn.since(before) })
    }
    return done
  }
}

function named<T>(number: number, count: number, run: () => T): T {
  try {
    return run()
  } catch (error) {
    if (!(error instanceof RefusedWrite) || count === 1) throw error
    const { code, message } = error.refusal
    throw new RefusedWrite(code, `write ${number} of ${count}: ${message}`)
  }
}

function plainStep(mutation: LocalMutation, limits: WriteLimits): Command<Step> {
  const command = writesAsCommand([mutation])
  return (txn) => {
    check(mutation, limits)
    const { held, dot } = command(txn)[0]!
    return { held, foundNothing: dot === undefined }
  }
}

function kindStep(mutation: KindMutation, limits: WriteLimits): Command<Step> {
  const key = toBinary(mutation.key)
  // What has been done of it when it continues in the next commit.
  const progress = {}
  return (txn) => {
    check({ op: 'delete', key }, limits)
    return operate(txn, key, mutation, progress)
  }
}

function check(mutation: LocalMutation, limits: WriteLimits): void {
  const refusal = refuseBySize(mutation, limits)
  if (refusal !== undefined) throw new RefusedWrite(refusal.code, refusal.message)
}
