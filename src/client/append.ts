/**
 * Implements `append` of the client: a `Producer` sends the values in batches, through the client's request queue. Each
 * batch also writes a *receipt*, a key by which the daemon recognises a retry and stores nothing twice.
 */
import type { Written } from '../api/daemon.ts'
import type { AppendRequest } from '../control/client/client.ts'
import { Producer } from '../control/client/producer.ts'
import type { ProducerClient } from '../control/client/producer.ts'
import { hasCode } from '../control/client/retries.ts'
import type { Appended } from '../control/format/append.ts'
import type { HearsayError } from '../errors.ts'
import type { Call } from './call.ts'
import type { MapCalls } from './calls.ts'
import type { AppendOptions } from './options.ts'

/** `progress` has the number of acknowledged values, also if the call fails. */
export async function appendAll(
  calls: MapCalls,
  call: Call,
  {
    prefix,
    values,
    options,
  }: { prefix: Uint8Array; values: readonly Uint8Array[]; options: AppendOptions },
  progress: { stored: number },
): Promise<Appended> {
  const client = new QueuedProducerClient(calls, call, options)
  const producer: Producer = new Producer(client, prefix, {
    ...options,
    signal: call.signal,
    whenFull: options.whenFull ?? 'wait',
    onWait: options.onWait ?? createMapFullWarningCallback(),
    onStored: () => void (progress.stored = producer.total.stored),
    retryTimeoutMs: calls.settings.retryTimeoutMs,
  })
  try {
    await producer.send(values)
    if (client.unconfirmed !== undefined) throw client.unconfirmed
    return producer.total
  } finally {
    // Closing deletes the receipt. After an abort it must stay: a request may still be in flight, and only the receipt
    // prevents a duplicate.
    if (!call.signal.aborted) await producer.close()
  }
}

class QueuedProducerClient implements ProducerClient {
  /** Holds a TOO_FEW_PEERS error. The batch is stored despite it, so the append goes on and throws it at the end. */
  unconfirmed: unknown
  readonly #calls: MapCalls
  readonly #call: Call
  readonly #options: AppendOptions

  constructor(calls: MapCalls, call: Call, options: AppendOptions) {
    this.#calls = calls
    this.#call = call
    this.#options = options
  }

  /**
   * Deletes a receipt, bypassing the request queue. The daemon keeps a limited number of receipts, so if deletes queued
   * behind other appends, obsolete receipts would evict those that a retry needs.
   */
  delete(key: Uint8Array): Promise<Written> {
    return this.#calls.controlOfWrite(this.#options, 0).delete(key)
  }

  async append(
    prefix: Uint8Array,
    batch: readonly Uint8Array[],
    request?: AppendRequest,
  ): Promise<Appended> {
    const { wait: _wait, ...unconfirmed } = this.#options
    const confirm: AppendOptions = this.unconfirmed === undefined ? this.#options : unconfirmed
    const bytes = batch.reduce((sum, { length }) => sum + length, 0)
    try {
      return await this.#calls.attempt(this.#call, confirm, bytes, (control, timeoutMs) =>
        control.append(prefix, batch, { ...request, wait: confirm.wait, timeoutMs }),
      )
    } catch (error) {
      if (!hasCode(error, 'TOO_FEW_PEERS')) throw error
      this.unconfirmed = error
      // The batch is stored already, so this retry, which waits for no peers, only fetches its result.
      return this.append(prefix, batch, request)
    }
  }
}

function createMapFullWarningCallback(): (cause: HearsayError) => void {
  let hasWarned = false
  return ({ code, message }) => {
    if (hasWarned || code !== 'MEMORY_FULL') return
    hasWarned = true
    process.emitWarning(`append waits for room: ${message}`, { type: 'HearsayWarning', code })
  }
}
