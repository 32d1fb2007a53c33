/**
 * A bulk write to a URL, as a sequence of bounded requests. Proxies are half duplex and limit the
 * size of a body, so one streaming request would stall or be refused.
 *
 * One request is in flight at a time, which keeps the order. The next block is gathered meanwhile.
 */
import { setImmediate } from 'node:timers/promises'
import type { BlockOperation } from '../../api/daemon.ts'
import { NDJSON } from '../format/headers.ts'
import {
  WRITE_BLOCK_BYTES,
  WRITE_BLOCK_LINES,
  WRITE_LINES_IN_FLIGHT_MAX,
} from '../format/limits.ts'
import { readBodyLines, connectionLostError } from './http.ts'
import { isGatewayError, isRateLimited, ProxyError } from './proxy-error.ts'
import type { RequestSender } from './requests.ts'
import { hasCode, isIdempotent, retry, failedBeforeDaemonActed } from './retries.ts'
import { formatWriteLine, writeRequestPath } from './streaming-writes.ts'
import type { GroupedWriteResult, WriteAnswer, WriteCall } from './streaming-writes.ts'

type Mutations = AsyncIterable<BlockOperation> | Iterable<BlockOperation>

interface MutationLine {
  text: string
  isIdempotent: boolean
}

export async function* sendWritesInSizeLimitedRequests<A extends WriteAnswer | GroupedWriteResult>(
  requests: RequestSender,
  timeoutMs: number,
  mutations: Mutations,
  call: WriteCall<A>,
): AsyncGenerator<A> {
  /** Sends the lines that have no answer yet, and adds their answers. */
  async function sendUnacknowledgedLines(
    requestLines: MutationLine[],
    resultsSoFar: A[],
  ): Promise<void> {
    const lines = unacknowledgedLines(requestLines, resultsSoFar).map(({ text }) => text)
    const answer = await requests.openLines({
      method: 'POST',
      path: writeRequestPath(call),
      headers: { 'content-type': NDJSON },
      body: lines.join(''),
      timeoutMs,
    })
    try {
      for await (const text of readBodyLines(answer)) resultsSoFar.push(call.decode(text))
    } catch (error) {
      if (unacknowledgedLines(requestLines, resultsSoFar).length > 0 || requestLines.length === 0)
        throw error
    }
    // A proxy that speaks HTTP/1.0 to the daemon takes a crash for the end of the response.
    if (unacknowledgedLines(requestLines, resultsSoFar).length > 0)
      throw connectionLostError(undefined)
  }

  // An empty request comes first: if writing is refused, no mutation has been taken yet.
  await retry(requests.timeoutMs, isRateLimited, () => sendUnacknowledgedLines([], []))
  // With `wait`, all lines of a block wait for their peers at once, so one timeout covers them.
  const linesMax = call.wait === undefined ? WRITE_BLOCK_LINES : WRITE_LINES_IN_FLIGHT_MAX
  const blocks = new RequestBodyBuffer(mutations, linesMax)
  let line = 0
  try {
    for (
      let requestLines = await blocks.take();
      requestLines.length > 0;
      requestLines = await blocks.take()
    ) {
      const resultsSoFar: A[] = []
      try {
        await retry(
          requests.timeoutMs,
          (error) => mayRetry(error, unacknowledgedLines(requestLines, resultsSoFar)),
          () => sendUnacknowledgedLines(requestLines, resultsSoFar),
        )
      } finally {
        // Also before an error, so that the caller knows how far the write came.
        for (const answer of resultsSoFar)
          yield { ...answer, line: (line += countWritesInResponse(answer)) }
      }
    }
  } finally {
    blocks.close()
  }
}

function countWritesInResponse(answer: WriteAnswer | GroupedWriteResult): number {
  return 'writes' in answer ? answer.writes : 1
}

function unacknowledgedLines(
  requestLines: MutationLine[],
  answers: (WriteAnswer | GroupedWriteResult)[],
): MutationLine[] {
  return requestLines.slice(answers.reduce((sum, answer) => sum + countWritesInResponse(answer), 0))
}

function mayRetry(error: unknown, lines: MutationLine[]): boolean {
  if (failedBeforeDaemonActed(error) || hasCode(error, 'OVERLOADED')) return true
  const isAnswerLost =
    error instanceof ProxyError ? isGatewayError(error) : hasCode(error, 'DAEMON_FAILED')
  return isAnswerLost && lines.every((line) => line.isIdempotent)
}

/** Reads mutations ahead, up to one block. A line above WRITE_BLOCK_BYTES is a block of its own. */
class RequestBodyBuffer {
  #lines: MutationLine[] = []
  #bytes = 0
  #isEnded = false
  #failure: { error: unknown } | undefined
  /** Wakes the side that waits: `take` while the block is empty, or `#fill` while it is full. */
  #wake: (() => void) | undefined

  constructor(mutations: Mutations, linesMax: number) {
    void this.#bufferMutations(mutations, linesMax)
      .catch((error: unknown) => (this.#failure = { error }))
      .finally(() => this.close())
  }

  /** The lines so far, without waiting for a full block. Empty at the end of the source. */
  async take(): Promise<MutationLine[]> {
    while (this.#lines.length === 0 && !this.#isEnded) await this.#sleep()
    // Lets the source add all that it has at hand.
    await setImmediate()
    if (this.#failure !== undefined) throw this.#failure.error
    const lines = this.#lines
    this.#lines = []
    this.#bytes = 0
    this.#wake?.()
    return lines
  }

  close(): void {
    this.#isEnded = true
    this.#wake?.()
  }

  async #bufferMutations(mutations: Mutations, linesMax: number): Promise<void> {
    for await (const mutation of mutations) {
      const text = formatWriteLine(mutation)
      const bytes = Buffer.byteLength(text)
      const isFull = this.#lines.length >= linesMax || this.#bytes + bytes > WRITE_BLOCK_BYTES
      if (isFull && this.#lines.length > 0 && !this.#isEnded) await this.#sleep()
      if (this.#isEnded) return
      this.#lines.push({ text, isIdempotent: isIdempotent(mutation) })
      this.#bytes += bytes
      this.#wake?.()
    }
  }

  #sleep(): Promise<void> {
    return new Promise((resolve) => (this.#wake = resolve))
  }
}
