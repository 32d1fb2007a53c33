/** A bulk write on a unix socket, which is full duplex: mutations are sent while answers arrive. */
import type { ClientRequest } from 'node:http'
import type { BlockOperation, Written } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import { parseErrorJson, connectionError, readBodyLines, send } from './http.ts'
import type { Endpoint } from './http.ts'
import type { WrittenRun } from '../format/block-answers.ts'
import { NDJSON } from '../format/headers.ts'
import { parseObject } from '../format/json.ts'
import { CHUNK_BYTES } from '../format/limits.ts'
import { formatMutationJson } from '../format/mutation-json.ts'
import { formatQueryString } from '../format/percent.ts'
import { formatRestoreJson } from '../format/restore-json.ts'

/** The result of one mutation. `line` counts the mutations from 1. */
export type WriteAnswer = { line: number; written: Written } | { line: number; error: HearsayError }

/** The result of a run of written mutations, or of a refused one. */
export type GroupedWriteResult = WrittenRun | { line: number; error: HearsayError }

export interface WritesOptions {
  /** Writes keys back as they were, with any number of concurrent values: `limits.siblings` does not apply. */
  anySiblings?: boolean
  /** Each answer comes when this many peers have the write on their disks, or has the error TOO_FEW_PEERS. */
  wait?: number
  /** How long to wait for the peers. */
  timeoutMs?: number
}

/** What a bulk write asks for, and how its answers are read. */
export interface WriteCall<A> extends WritesOptions {
  blocks?: true
  wholeKeys?: true
  force?: boolean | undefined
  decode: (line: string) => A
}

export function writeRequestPath(call: WriteCall<unknown>): string {
  const { anySiblings, wait, timeoutMs: timeout, blocks, wholeKeys, force } = call
  return `/v1/write${formatQueryString({ 'any-siblings': anySiblings, wait, timeout, blocks, 'whole-keys': wholeKeys, force })}`
}

export function formatWriteLine(write: BlockOperation): string {
  return `${write.op === 'restore' ? formatRestoreJson(write) : formatMutationJson(write)}\n`
}

export async function* streamWrites<A>(
  endpoint: Endpoint,
  timeoutMs: number,
  mutations: AsyncIterable<BlockOperation> | Iterable<BlockOperation>,
  call: WriteCall<A>,
): AsyncGenerator<A> {
  const headers = { 'content-type': NDJSON, 'transfer-encoding': 'chunked' }
  const { sent, answered } = send(endpoint, {
    method: 'POST',
    path: writeRequestPath(call),
    headers,
    timeoutMs,
    stream: true,
  })
  // Wait for the headers first: if the whole request is refused, no mutation has been taken yet.
  sent.flushHeaders()
  let sourceError: unknown
  try {
    const answer = await answered
    // If the caller's iterable fails, the request ends. Mutations that were sent may be written or not.
    const sending = sendAll(sent, mutations).catch((error: unknown) => {
      sourceError = error
      sent.destroy()
    })
    for await (const text of readBodyLines(answer)) yield call.decode(text)
    await sending
    if (sourceError !== undefined) throw sourceError
  } catch (error) {
    throw (
      sourceError ??
      (error instanceof HearsayError ? error : connectionError(endpoint, error as Error))
    )
  } finally {
    sent.destroy()
  }
}

export function parseWriteResponse(text: string): WriteAnswer {
  const object = parseObject(text)
  const line = object.line as number
  if (object.error !== undefined) return { line, error: parseErrorJson(object.error) }
  return { line, written: object.written as Written }
}

export function parseGroupedWriteResponse(text: string): GroupedWriteResult {
  const object = parseObject(text)
  const line = object.line as number
  if (object.error !== undefined) return { line, error: parseErrorJson(object.error) }
  return object as unknown as WrittenRun
}

/** Lines are collected until the next turn of the event loop, so that many small ones share a chunk and none waits long. */
class LineSender {
  readonly #sent: ClientRequest
  #gathered = ''
  #timer: NodeJS.Immediate | undefined

  constructor(sent: ClientRequest) {
    this.#sent = sent
  }

  /** False if the caller should wait for `waitForDrain`. */
  add(line: string): boolean {
    this.#gathered += line
    if (this.#gathered.length >= CHUNK_BYTES) this.#flush()
    else this.#timer ??= setImmediate(() => this.#flush())
    return !this.#sent.writableNeedDrain
  }

  end(): void {
    this.#flush()
    this.#sent.end()
  }

  waitForDrain(): Promise<void> {
    return new Promise((resolve) => {
      const done = (): void => {
        this.#sent.off('drain', done)
        this.#sent.off('close', done)
        resolve()
      }
      this.#sent.on('drain', done)
      this.#sent.on('close', done)
    })
  }

  #flush(): void {
    clearImmediate(this.#timer)
    this.#timer = undefined
    const text = this.#gathered
    this.#gathered = ''
    if (text !== '' && !this.#sent.destroyed) this.#sent.write(text)
  }
}

async function sendAll(
  sent: ClientRequest,
  mutations: AsyncIterable<BlockOperation> | Iterable<BlockOperation>,
): Promise<void> {
  const sender = new LineSender(sent)
  for await (const mutation of mutations) {
    if (sent.destroyed) return
    if (!sender.add(formatWriteLine(mutation))) await sender.waitForDrain()
  }
  sender.end()
}
