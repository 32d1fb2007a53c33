/** What commands and replies take in memory, for `core/memory/request-memory.ts`. The numbers are rounded up. */
import type { WriteTransaction } from '../../core/data-types/index.ts'
import type { MemoryFootprint } from '../../core/memory/request-memory.ts'
import { COPIED_BYTES_MAX } from './reply.ts'
import type { Reply } from './reply.ts'
import type { ReadView } from '../db/read-view.ts'

/** The buffer of an argument, its text, and what a command makes for it before it writes. */
const ARGUMENT_BYTES = 320
/** A command that waits for its commit or for EXEC. */
const COMMAND_BYTES = 512
/** Node keeps longer strings outside of the heap. */
const HEAP_STRING_BYTES_MAX = 1_000_000
/** The head and the line end of an element on the wire. */
const FRAME_BYTES = 12
/** A value that is not copied is a piece of its own in the queue of the socket, and so is its head. */
const PIECE_BYTES = 512
/** An element of a reply in flight to a script. */
const LUA_ELEMENT_BYTES = 256
const LARGE_REPLY_BYTES = 1024 * 1024

const stringHeapBytes = (length: number): number => (length > HEAP_STRING_BYTES_MAX ? 0 : length)

export function argumentFootprint(length: number): MemoryFootprint {
  return { heap: ARGUMENT_BYTES + stringHeapBytes(length), external: length }
}

export function commandFootprint(args: readonly Uint8Array[]): MemoryFootprint {
  const footprint = { heap: COMMAND_BYTES, external: 0 }
  for (const { length } of args) {
    footprint.heap += ARGUMENT_BYTES + stringHeapBytes(length)
    footprint.external += length
  }
  return footprint
}

/** What it takes to send a reply to a client. */
function replyFootprint(reply: Reply): MemoryFootprint {
  const footprint = { heap: 0, external: 0 }
  forEachElement(reply, (length, isText) => {
    if (length > COPIED_BYTES_MAX) footprint.heap += PIECE_BYTES
    footprint.external += FRAME_BYTES + (isText || length <= COPIED_BYTES_MAX ? length : 0)
  })
  return footprint
}

/** Charges a reply before it is encoded, and throws if memory has no room. A large one counts beside all unread replies. */
export function reserveReplyMemory({ budget }: ReadView, reply: Reply, unreadBytes = 0): Reply {
  const { heap, external } = replyFootprint(reply)
  budget.reserve(heap, external > LARGE_REPLY_BYTES ? external + unreadBytes : external)
  return reply
}

/** Runs a command for a script, and throws if memory has no room for its reply. Nothing stays charged: the script takes the reply. */
export function runWithinReplyBudget({ budget }: WriteTransaction, run: () => Reply): Reply {
  return budget.withTemporaryReservation(() => {
    const reply = run()
    const { heap, external } = memoryToPassToLua(reply)
    budget.reserve(heap, external)
    return reply
  })
}

/** What it takes to give a reply to a script. Each value becomes a string, a part of the encoded reply, and a string of Lua. */
function memoryToPassToLua(reply: Reply): MemoryFootprint {
  const footprint = { heap: 0, external: 0 }
  forEachElement(reply, (length) => {
    footprint.heap += LUA_ELEMENT_BYTES + length
    footprint.external += 3 * length
  })
  return footprint
}

function forEachElement(reply: Reply, visit: (length: number, isText: boolean) => void): void {
  if (typeof reply === 'string') return visit(reply.length, true)
  if (reply instanceof Uint8Array) return visit(reply.length, false)
  const isObject = typeof reply === 'object' && reply !== null
  const items = isObject && 'items' in reply ? reply.items : reply
  if (!Array.isArray(items)) return visit(0, false)
  for (const item of items as Reply[]) forEachElement(item, visit)
}
