/** Writes of clients: what the core is given, and what it answers. */
import { isUtf8 } from 'node:buffer'
import { toBinary } from '../../core/dots/bytes.ts'
import { Operations } from '../../core/data-types/index.ts'
import type { LocalOperation, LocalResult } from '../../core/data-types/index.ts'
import type { WriteLimits } from '../../core/map/refusal.ts'
import type { Operation, Written } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import { nowOfProcess } from '../now.ts'
import type { CoreDriver } from '../engine/core-driver.ts'
import { checkTypes } from './operation-types.ts'
import { decodeToken, encodeToken } from './token.ts'
import { dotView } from './views.ts'
import type { Waits } from './waits.ts'

export async function writeAll(
  driver: CoreDriver,
  requested: readonly Operation[],
  limits: WriteLimits,
  waits: Waits,
  stream?: object,
): Promise<Written[]> {
  const local = requested.map(localOperation)
  const operations = new Operations(local)
  const refusal = operations.refusal(limits)
  if (refusal !== undefined) throw new HearsayError(refusal.code, refusal.message)
  const request = operations.request(stream)
  const done = await waits.tokens.inTurn(local, stream, () => driver.command(request.run, request))
  const target = { dots: done.dots, gone: done.removed }
  return operations.results(done).map((result, index) => {
    const written = writtenView(local[index]!.key, result)
    // Several were one commit, so whoever waits for one of them waits for all.
    waits.remember(written, target)
    const one = requested[index]!
    const objection =
      'expiresAt' in one && (one.expiresAt ?? 0) > 0 && driver.view.clockObjection(nowOfProcess())
    if (objection) written.clockDoubt = objection
    return written
  })
}

/** Throws a TypeError, or BAD_TOKEN. */
function localOperation(operation: Operation): LocalOperation {
  checkTypes(operation)
  const key = toBinary(operation.key)
  if (operation.op !== 'put' && operation.op !== 'delete') {
    return { op: 'typed', key, write: operation }
  }
  const observed = operation.token === undefined ? undefined : decodeToken(key, operation.token)
  if (operation.op === 'delete') return { op: 'delete', key, observed }
  const { value, expiresAt, anySiblings = false } = operation
  return { op: 'put', key, value, expiry: Math.floor(expiresAt ?? 0), anySiblings, observed }
}

function writtenView(key: string, result: LocalResult): Written {
  const { dot, superseded, outcome } = result
  const token = tokenOf(key, result)
  const written =
    dot === undefined ? { token, superseded } : { dot: dotView(dot), token, superseded }
  if (outcome === undefined || outcome.foundNothing === true) return written
  const { value, element, added, size, count } = outcome
  return {
    ...written,
    ...(value === undefined ? {} : { value }),
    ...(element === undefined ? {} : elementView(element)),
    ...(added === undefined ? {} : { added }),
    ...(size === undefined ? {} : { size }),
    ...(count === undefined ? {} : { count }),
  }
}

/** The result of a write is JSON as it is. */
function elementView(element: Uint8Array): Pick<Written, 'value' | 'valueBase64'> {
  const bytes = Buffer.from(element)
  return isUtf8(bytes) ? { value: bytes.toString() } : { valueBase64: bytes.toString('base64') }
}

/** If the new value does not stand for the whole write, the token also names what must be gone before it is seen elsewhere. */
function tokenOf(key: string, { dot, dots, held, removed }: LocalResult): string {
  const isHeld = held.some((one) => one.actor === dot?.actor && one.counter === dot.counter)
  if (dot === undefined || (isHeld && dots.length === 1)) return encodeToken(key, held)
  return encodeToken(key, held, { made: dot, gone: removed })
}
