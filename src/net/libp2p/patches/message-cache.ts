/**
 * gossipsub keeps each payload for some heartbeats, whatever their number. In a bulk load that is
 * more memory than a small daemon has for its map. Anti-entropy brings what an IWANT no longer finds.
 */
import { assertHasProperties } from './private-members.ts'

interface MessageCache {
  msgs: ReadonlyMap<string, unknown>
  put(id: { msgIdStr: string }, message: { data?: Uint8Array }, isValidated?: boolean): boolean
  remove(id: string): unknown
}

/** A field is usually a small view of a pool or of a read from a socket, and would keep all of that alive. */
function withOwnBytes<T extends object>(fields: T): T {
  const copy = { ...fields } as Record<string, unknown>
  for (const [name, value] of Object.entries(copy))
    if (value instanceof Uint8Array && value.buffer.byteLength > 2 * value.length)
      copy[name] = new Uint8Array(value)
  return copy as T
}

/** Makes the message cache of a gossipsub service evict its oldest payloads above `bytesMax`. */
export function limitMessageCache(service: object, bytesMax: number): void {
  assertHasProperties('@libp2p/gossipsub', service, {
    'mcache.msgs': 'object',
    'mcache.put': 'function',
    'mcache.remove': 'function',
  })
  const { mcache } = service as { mcache: MessageCache }
  const put = mcache.put.bind(mcache)
  /** The oldest first. A payload that gossipsub has dropped counts until it is the oldest. */
  const sizes = new Map<string, number>()
  let bytes = 0
  mcache.put = (id, message, isValidated) => {
    const size = message.data?.length ?? 0
    for (const [oldest, oldestSize] of sizes) {
      if (bytes + size <= bytesMax && mcache.msgs.has(oldest)) break
      mcache.remove(oldest)
      sizes.delete(oldest)
      bytes -= oldestSize
    }
    if (!sizes.has(id.msgIdStr)) bytes += size
    sizes.set(id.msgIdStr, size)
    return put(withOwnBytes(id), withOwnBytes(message), isValidated)
  }
}
