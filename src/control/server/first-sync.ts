/** The requests whose result would be wrong if a key only seemed to be absent. Nothing is done before they are refused. */
import type { BlockOperation, DaemonMap } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'

/** These writes act on what they find, and do nothing if it has not arrived yet. */
const OF_ELEMENTS = new Set(['hdel', 'srem', 'zrem', 'lpop', 'rpop', 'ltrim', 'lrem'])
const OF_TTL = new Set(['expire', 'persist'])
const ALL = new Set([...OF_ELEMENTS, ...OF_TTL, 'delete', 'restore'])

/** Throws NOT_READY. */
export function requireFirstSync(map: Pick<DaemonMap, 'completeness'>, what: string): void {
  if (map.completeness().state !== 'syncing') return
  const message = `${what} needs the whole map, and the daemon is still copying it; "hearsay status" says what it waits for`
  throw new HearsayError('NOT_READY', message)
}

/** Throws NOT_READY during the first sync, if one of the writes depends on absence. */
export function admitWrites(map: DaemonMap, writes: readonly BlockOperation[]): void {
  if (!writes.some(({ op }) => ALL.has(op)) || map.completeness().state !== 'syncing') return
  const found = writes.find((write, at) => dependsOnAbsence(map, write, writes[at - 1]))
  if (found !== undefined) requireFirstSync(map, `this ${found.op}`)
}

function dependsOnAbsence(map: DaemonMap, write: BlockOperation, before?: BlockOperation): boolean {
  if (write.op === 'restore') return write.existing === 'keep' || write.existing === 'merge'
  // A token names the values to delete. A collection or a counter may be here in part.
  if (write.op === 'delete')
    return write.token === undefined && map.get(write.key)?.siblings[0]?.kind !== 'register'
  if (!OF_TTL.has(write.op)) return OF_ELEMENTS.has(write.op)
  const isJustWritten = before !== undefined && Buffer.compare(before.key, write.key) === 0
  return !isJustWritten && map.get(write.key) === undefined
}
