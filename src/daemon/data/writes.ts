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
import { decodeToken, encodeToken, latestChanges } from './token.ts'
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
  const hasTyped = local.some(({ op }) => op === 'typed')
  const objection = driver.view.clockObjection(nowOfProcess())
  return operations.results(done).map((result, index) => {
    const written = writtenView(tokenOf(driver, local[index]!.key, result, hasTyped), result)
    // Several were one commit, so whoever waits for one of them waits for all.
    waits.remember(written, target)
    const one = requested[index]!
    const hasTtl = 'expiresAt' in one && (one.expiresAt ?? 0) > 0
    if (hasTtl && objection !== undefined) written.clockDoubt = objection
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
  const { value, expiresAt, fixed: isFixed = false, anySiblings = false } = operation
  const expiry = Math.floor(expiresAt ?? 0)
  if (isFixed && expiry === 0) throw new HearsayError('BAD_REQUEST', '"fixed" needs a TTL')
  return { op: 'put', key, value, expiry, isFixed, anySiblings, observed }
}

function writtenView(token: string, { dot, superseded, outcome }: LocalResult): Written {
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

/**
 * The token of a plain put is that of a read after it. Every other one also names what must be gone before the write is seen
 * elsewhere. A write that changed nothing names the earlier writes that may be the reason. `hasTyped`: it was written together with an operation of a data type.
 */
function tokenOf(
  { map }: CoreDriver,
  key: string,
  { dot, dots, held, removed }: LocalResult,
  hasTyped: boolean,
): string {
  if (dot === undefined) {
    const made = map.watermarks.lastDot
    return encodeToken(key, [...held, ...latestChanges(map, key)], made && { made, gone: [] })
  }
  const isHeld = held.some((one) => one.actor === dot.actor && one.counter === dot.counter)
  if (isHeld && dots.length === 1 && !hasTyped) return encodeToken(key, held)
  return encodeToken(key, held, { made: dot, gone: removed })
}
