/** Daemons up to 0.5.0 do not write whole keys. They get plain writes, which always replace, and can be interrupted. */
import { COLLECTIONS } from '../api/data-types.ts'
import type { KeyRestore, Operation } from '../api/daemon.ts'
import type { ControlClient } from '../control/client/client.ts'
import type { GroupedWriteResult } from '../control/client/streaming-writes.ts'
import { parseRedisInteger } from '../core/data-types/index.ts'
import { encodeToken } from '../daemon/data/token.ts'
import type { HearsayError } from '../errors.ts'
import { latin1Of } from '../util/latin1.ts'

export function writesWholeKeys(version: string): boolean {
  return !/^0\.[0-5]\./.test(version)
}

/** Answers as `ControlClient.restoreKeys` does. */
export async function* restoreWithPlainWrites(
  client: ControlClient,
  restores: AsyncIterable<KeyRestore>,
): AsyncGenerator<GroupedWriteResult> {
  /** The numbers of the unanswered writes that end a restore. */
  const ends = new Set<number>()
  async function* writes(): AsyncGenerator<Operation> {
    let sent = 0
    for await (const restore of restores) {
      const all = toPlainWrites(restore)
      ends.add((sent += all.length))
      for (const one of all) yield one
    }
  }
  let [answered, line] = [0, 0]
  let error: HearsayError | undefined
  for await (const answer of client.writeBlocks(writes(), { anySiblings: true })) {
    if ('error' in answer) error ??= answer.error
    while (answered < answer.line) {
      if (!ends.delete(++answered)) continue
      line++
      yield error === undefined ? { ...answer, line, writes: 1, changed: 1 } : { line, error }
      error = undefined
    }
  }
}

function toPlainWrites(restore: KeyRestore): Operation[] {
  const { key, kind, parts, expiresAt, existing, offset = 0 } = restore
  const replaces = existing === 'replace' && offset === 0
  if (kind === 'register') {
    // A token that names no value makes the put a sibling.
    const beside = (at: number) =>
      replaces && at === 0 ? {} : { token: encodeToken(latin1Of(key), []) }
    return parts.map((part, at) => ({ op: 'put', key, ...part, value: part.value!, ...beside(at) }))
  }
  const expire: Operation[] = expiresAt === undefined ? [] : [{ op: 'expire', key, expiresAt }]
  const value = parts[0]!.value!
  const [first, ...rest]: Operation[] =
    kind === 'counter'
      ? [
          { op: 'put', key, value, ...(expiresAt !== undefined && { expiresAt }) },
          parseRedisInteger(value) === undefined
            ? { op: 'incrfloat', key, by: '0' }
            : { op: 'incr', key, by: 0n },
        ]
      : parts.map((part) => ({ op: COLLECTIONS[kind].add, key, ...part }) as Operation)
  if (kind === 'counter') return [first!, ...rest, ...expire]
  // The TTL is set again at the end: if it ends in between, the later writes make a key without one.
  return [
    ...(replaces ? [{ op: 'delete' as const, key }] : []),
    first!,
    ...expire,
    ...rest,
    ...expire,
  ]
}
