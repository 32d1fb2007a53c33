/** Encodes the replies of a client in the order of their commands, whichever is ready first. */
import type { Output, Protocol, Reply, AggregateReply } from '../resp/reply.ts'

interface Slot {
  protocol: Protocol
  reply: Reply | undefined
  /** The memory of a Pub/Sub message. */
  bytes?: number
}

/** What a message costs besides its text. */
const MESSAGE_BYTES = 128

/** Slots that are kept after their answers were written: to remove each by itself would move all others. */
const WRITTEN_MAX = 1024

export class ReplyQueue {
  readonly #output: Output
  readonly #onReady: () => void
  readonly #slots: Slot[] = []
  #first = 0
  #messageBytes = 0

  /** `onReady` is called when a reply that others waited for is written. */
  constructor(output: Output, onReady: () => void) {
    this.#output = output
    this.#onReady = onReady
  }

  /** How many answers are not ready, or wait behind one. */
  get pendingCount(): number {
    return this.#slots.length - this.#first
  }

  /** Memory of the messages that wait. */
  get messageBytes(): number {
    return this.#messageBytes
  }

  add(reply: Reply, protocol: Protocol): void {
    if (this.pendingCount === 0) this.#output.add(reply, protocol)
    else this.#slots.push({ protocol, reply })
  }

  addMessage(message: AggregateReply, protocol: Protocol): void {
    if (this.pendingCount === 0) return this.#output.add(message, protocol)
    let bytes = MESSAGE_BYTES
    for (const word of message.items)
      if (typeof word === 'string' || word instanceof Uint8Array) bytes += word.length
    this.#slots.push({ protocol, reply: message, bytes })
    this.#messageBytes += bytes
  }

  /** Reserves the place of a later reply. Returns the function that fills it. */
  reserveSlot(protocol: Protocol): (reply: Reply) => void {
    const slot: Slot = { protocol, reply: undefined }
    this.#slots.push(slot)
    return (reply) => {
      slot.reply = reply
      this.#flushReadyReplies()
    }
  }

  #flushReadyReplies(): void {
    const before = this.#first
    for (let slot = this.#slots[this.#first]; slot?.reply !== undefined;) {
      this.#output.add(slot.reply, slot.protocol)
      this.#messageBytes -= slot.bytes ?? 0
      slot = this.#slots[++this.#first]
    }
    if (this.#first === before) return
    // A client that always waits for something never comes to the end of them.
    if (this.#first === this.#slots.length || this.#first >= WRITTEN_MAX) {
      this.#slots.splice(0, this.#first)
      this.#first = 0
    }
    this.#onReady()
  }
}
