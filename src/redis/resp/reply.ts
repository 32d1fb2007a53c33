/** The answers of commands, and their form in RESP2 and RESP3. */

export type Protocol = 2 | 3

/** Text is a bulk string with one byte for each character, like the keys of the core. */
export type Reply =
  | null
  | number
  | bigint
  | string
  | Uint8Array
  | Status
  | Failure
  | Scalar
  | AggregateReply
  | MultiReply
  | readonly Reply[]

/** One line without line ends: `+OK`. */
export class Status {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

export const OK = new Status('OK')

/** An error answer. Programs look at its first word. It can be thrown or returned. */
export class Failure extends Error {}

/** A boolean (`1` or `0`), double, big number or verbatim string (`txt:…`) of RESP3. RESP2 has an integer or a string instead. */
export class Scalar {
  readonly sign: '#' | ',' | '(' | '='
  readonly text: string

  constructor(sign: Scalar['sign'], text: string) {
    this.sign = sign
    this.text = text
  }
}

/** A value that has its own type in RESP3, and is an array or a bulk string in RESP2. */
export interface AggregateReply {
  /** `map` and `pairs` have keys and values in turn: a map, or an array of pairs. `none`: an array that does not exist. */
  readonly shape: 'map' | 'pairs' | 'set' | 'push' | 'text' | 'none'
  readonly items: readonly Reply[]
}

export function aggregateReply(
  shape: AggregateReply['shape'],
  items: readonly Reply[],
): AggregateReply {
  return { shape, items }
}

/** What one command of a transaction has replied: one reply, or several that follow each other, in the protocol of that moment. */
export interface MultiReply {
  readonly protocol: Protocol
  readonly replied: readonly Reply[]
}

export function multiReply(protocol: Protocol, replied: readonly Reply[]): MultiReply {
  return { protocol, replied }
}

const POOL_BYTES = 64 * 1024
/** A value up to this size is copied into the pool; a larger one is sent directly. */
export const COPIED_BYTES_MAX = 4 * 1024
/** The longest header of a value that is copied. */
const HEAD_BYTES_MAX = 8
/** Up to this length, a loop copies text faster than a call of Node does. */
const SHORT_TEXT_MAX = 32
const SIGNS = { map: '%', set: '~', push: '>' } as const

/** Where answers are written, for all connections in turn, so that an idle one needs no memory for it. */
let pool = Buffer.allocUnsafeSlow(POOL_BYTES)
let used = 0
let start = 0
let owner: Output | undefined

/** Whether a piece of an `Output` is a small part of the shared memory, all of which lives as long as the piece. */
export function isPooled(piece: Uint8Array): boolean {
  return piece.buffer.byteLength === POOL_BYTES && piece.length < POOL_BYTES - 2 * COPIED_BYTES_MAX
}

/** Bytes that are in flight to a client. */
export class Output {
  #pieces: Uint8Array[] = []
  #bytes = 0

  /** Removes and returns all bytes, in pieces. */
  take(): Uint8Array[] {
    if (owner === this) this.#enqueuePooledBytes()
    const pieces = this.#pieces
    this.#pieces = []
    this.#bytes = 0
    return pieces
  }

  get bytes(): number {
    return this.#bytes + (owner === this ? used - start : 0)
  }

  add(reply: Reply, protocol: Protocol): void {
    if (typeof reply === 'string') this.#writeBulkText(reply)
    else if (reply instanceof Uint8Array) this.#writeBulk(reply)
    else if (reply === null) this.#writeText(protocol === 2 ? '$-1\r\n' : '_\r\n')
    else if (typeof reply === 'number' || typeof reply === 'bigint')
      this.#writeText(`:${reply}\r\n`)
    else if (reply instanceof Status) this.#writeText(`+${reply.text}\r\n`)
    else if (reply instanceof Failure) this.#writeText(`-${replaceLineBreaks(reply.message)}\r\n`)
    else if (reply instanceof Scalar) this.#writeScalar(reply, protocol)
    else if ('shape' in reply) this.#writeAggregate(reply, protocol)
    else if ('replied' in reply) for (const one of reply.replied) this.add(one, reply.protocol)
    else this.#writeArray('*', reply.length, reply, protocol)
  }

  #writeScalar({ sign, text }: Scalar, protocol: Protocol): void {
    if (sign === '#')
      this.#writeText(protocol === 2 ? `:${text}\r\n` : `#${text === '1' ? 't' : 'f'}\r\n`)
    else if (protocol === 2) this.add(sign === '=' ? text.slice(4) : text, protocol)
    else this.#writeText(sign === '=' ? `=${text.length}\r\n${text}\r\n` : `${sign}${text}\r\n`)
  }

  #writeAggregate({ shape, items }: AggregateReply, protocol: Protocol): void {
    if (shape === 'none') return this.#writeText(protocol === 2 ? '*-1\r\n' : '_\r\n')
    if (shape === 'text') {
      const [text] = items as readonly [string]
      return this.#writeText(
        protocol === 2
          ? `$${text.length}\r\n${text}\r\n`
          : `=${text.length + 4}\r\ntxt:${text}\r\n`,
      )
    }
    if (protocol === 2) return this.#writeArray('*', items.length, items, protocol)
    const hasPairs = shape === 'map' || shape === 'pairs'
    const length = hasPairs ? items.length / 2 : items.length
    if (shape !== 'pairs') return this.#writeArray(SIGNS[shape], length, items, protocol)
    this.#writeText(`*${length}\r\n`)
    for (let at = 0; at < items.length; at += 2) {
      this.#writeArray('*', 2, items.slice(at, at + 2), protocol)
    }
  }

  #writeArray(sign: string, length: number, items: readonly Reply[], protocol: Protocol): void {
    this.#writeText(`${sign}${length}\r\n`)
    for (const item of items) this.add(item, protocol)
  }

  #writeBulk(bytes: Uint8Array): void {
    const { length } = bytes
    if (length > COPIED_BYTES_MAX) {
      this.#writeText(`$${length}\r\n`)
      this.#enqueuePooledBytes()
      this.#push(bytes)
      return this.#writeText('\r\n')
    }
    this.#ensureSpace(length + HEAD_BYTES_MAX + 2)
    writeBulkHeaderToPool(length)
    pool.set(bytes, used)
    used += length
    appendCrlfToOutputBuffer()
  }

  #writeBulkText(text: string): void {
    const { length } = text
    if (length > SHORT_TEXT_MAX) return this.#writeText(`$${length}\r\n${text}\r\n`)
    this.#ensureSpace(length + HEAD_BYTES_MAX + 2)
    writeBulkHeaderToPool(length)
    appendTextToReplyBuffer(text)
    appendCrlfToOutputBuffer()
  }

  #writeText(text: string): void {
    if (text.length > COPIED_BYTES_MAX) {
      this.#ensureSpace(0)
      this.#enqueuePooledBytes()
      return this.#push(Buffer.from(text, 'latin1'))
    }
    this.#ensureSpace(text.length)
    appendTextToReplyBuffer(text)
  }

  /** Takes the pool over from another connection, and gets a new one if it is full. */
  #ensureSpace(bytes: number): void {
    if (owner !== this) {
      if (owner !== undefined) owner.#enqueuePooledBytes()
      // oxlint-disable-next-line typescript/no-this-alias -- it is remembered, not used in its place
      owner = this
    }
    if (used + bytes <= POOL_BYTES) return
    this.#enqueuePooledBytes()
    pool = Buffer.allocUnsafeSlow(POOL_BYTES)
    used = 0
    start = 0
  }

  /** Queues the bytes that were written to the pool since the last call. */
  #enqueuePooledBytes(): void {
    if (used > start) this.#push(pool.subarray(start, used))
    start = used
  }

  #push(piece: Uint8Array): void {
    this.#pieces.push(piece)
    this.#bytes += piece.length
  }
}

/** Writes a header such as `$256` digit by digit. To write it as text takes as long as all the rest of a reply. */
function writeBulkHeaderToPool(length: number): void {
  pool[used++] = 0x24
  let unit = 1
  while (unit * 10 <= length) unit *= 10
  for (let rest = length; unit >= 1; unit /= 10) {
    const digit = Math.floor(rest / unit)
    pool[used++] = 0x30 + digit
    rest -= digit * unit
  }
  appendCrlfToOutputBuffer()
}

function appendTextToReplyBuffer(text: string): void {
  if (text.length > SHORT_TEXT_MAX) used += pool.write(text, used, 'latin1')
  else for (let at = 0; at < text.length; at++) pool[used++] = text.charCodeAt(at)
}

function appendCrlfToOutputBuffer(): void {
  pool[used++] = 0x0d
  pool[used++] = 0x0a
}

function replaceLineBreaks(text: string): string {
  return text.replaceAll(/[\r\n]/g, ' ')
}
