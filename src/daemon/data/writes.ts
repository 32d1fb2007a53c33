/** Writes of clients: what the core is given, and what it answers. */
import { isUtf8 } from 'node:buffer'
import { toBinary } from '../../core/dots/bytes.ts'
import type { Target } from '../../core/answers.ts'
import type { TransactionResult } from '../../core/data-types/index.ts'
import type { Dot } from '../../core/map/item.ts'
import type { LocalMutation, LocalResult, WriteLimits } from '../../core/map/writes.ts'
import type { Mutation, Operation, Written } from '../../api/daemon.ts'
import { nowOfProcess } from '../now.ts'
import type { CoreDriver } from '../engine/core-driver.ts'
import { checkTypes } from './operation-types.ts'
import { bytesOf, isPlain, operating } from './operations.ts'
import type { Operated } from './operations.ts'
import { decodeToken, encodeToken } from './token.ts'
import { dotView } from './views.ts'
import type { Waits } from './waits.ts'

export async function writeAll(
  driver: CoreDriver,
  mutations: readonly Operation[],
  limits: WriteLimits,
  waits: Waits,
  stream?: object,
): Promise<Written[]> {
  for (const mutation of mutations) checkTypes(mutation)
  const all = await waits.tokens.inTurn(mutations, stream, () =>
    mutations.every(isPlain)
      ? writePlain(driver, mutations, waits, stream)
      : operate(driver, mutations, limits, waits, stream),
  )
  const objection = driver.view.clockObjection(nowOfProcess())
  if (objection !== undefined) {
    for (const [index, written] of all.entries()) {
      const mutation = mutations[index]!
      if ('expiresAt' in mutation && (mutation.expiresAt ?? 0) > 0) written.clockDoubt = objection
    }
  }
  return all
}

async function writePlain(
  driver: CoreDriver,
  mutations: readonly Mutation[],
  waits: Waits,
  stream: object | undefined,
): Promise<Written[]> {
  const results: (LocalResult & Partial<TransactionResult>)[] = await driver.write(
    mutations.map(localMutation),
    stream,
  )
  const all = results.map((result, index) => {
    const { dots, removed } = result
    const written = plainView(toBinary(mutations[index]!.key), result)
    if (dots !== undefined) waits.remember(written, { dots, gone: removed })
    return written
  })
  // They were one commit, so whoever waits for the last one waits for all.
  const last = all.length === 1 ? undefined : all.findLast(({ dot }) => dot !== undefined)
  if (last !== undefined) waits.remember(last, togetherOf(results))
  return all
}

function plainView(key: string, result: LocalResult): Written {
  const { dot, superseded } = result
  const token = tokenOf(key, result)
  return dot === undefined ? { token, superseded } : { dot: dotView(dot), token, superseded }
}

function togetherOf(results: readonly (LocalResult & Partial<TransactionResult>)[]): Target {
  return {
    dots: results.flatMap(({ dot, dots = dot === undefined ? [] : [dot] }) => dots),
    gone: results.flatMap(({ removed }) => removed),
  }
}

async function operate(
  driver: CoreDriver,
  mutations: readonly Operation[],
  limits: WriteLimits,
  waits: Waits,
  stream: object | undefined,
): Promise<Written[]> {
  const bytes = mutations.reduce((sum, mutation) => sum + bytesOf(mutation), 0)
  const command = operating(mutations, limits, localMutation)
  const done = await driver.command(command, { bytes, isWhole: mutations.length > 1, stream })
  const target = { dots: done.dots, gone: done.removed }
  return done.value.map((one, index) => {
    // One alone may have taken several commits.
    const operated = done.value.length === 1 ? done : one
    const written = operatedView(toBinary(mutations[index]!.key), operated, one)
    // They were one commit, so whoever waits for one of them waits for all.
    waits.remember(written, target)
    return written
  })
}

function operatedView(
  key: string,
  { dots, removed }: { dots: readonly Dot[]; removed: readonly Dot[] },
  { value, element, added, size, count, held, foundNothing }: Operated,
): Written {
  if (foundNothing === true) return { token: encodeToken(key, held ?? []), superseded: 0 }
  const made = dots.at(-1)
  const token = encodeToken(key, held ?? dots.slice(0, -1), made && { made, gone: removed })
  return {
    ...(made === undefined ? {} : { dot: dotView(made) }),
    token,
    superseded: removed.length,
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

function localMutation(mutation: Mutation): LocalMutation {
  const key = toBinary(mutation.key)
  const observed =
    mutation.token === undefined ? {} : { observed: decodeToken(key, mutation.token) }
  if (mutation.op === 'delete') return { op: 'delete', key, ...observed }
  const { value, expiresAt, anySiblings = false } = mutation
  const expiry = Math.floor(expiresAt ?? 0)
  return { op: 'put', key, value, expiry, anySiblings, ...observed }
}

/** Of a delete also what it is known by elsewhere: nothing that is held names it. */
function tokenOf(key: string, { dot, held, removed }: LocalResult): string {
  const isHeld = held.some((one) => one.actor === dot?.actor && one.counter === dot.counter)
  if (dot === undefined || isHeld) return encodeToken(key, held)
  return encodeToken(key, held, { made: dot, gone: removed })
}
