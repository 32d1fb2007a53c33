/** One streaming write, commit by commit: the order of its answers, its limits, and its end. */
import assert from 'node:assert/strict'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { PassThrough, Writable } from 'node:stream'
import {
  ByteQuota,
  RequestMemoryBudget,
  MemoryReservation,
} from '../../../src/core/memory/request-memory.ts'
import { stoppingError } from '../../../src/control/server/context.ts'
import {
  CHUNK_BYTES,
  INPUT_BYTES_RESERVED_MAX,
  LINE_BYTES_MAX,
  WRITE_DEADLOCK_MS,
  WRITE_BYTES_IN_FLIGHT_MAX,
  WRITE_LINES_IN_FLIGHT_MAX,
} from '../../../src/control/format/limits.ts'
import { StreamingWrite } from '../../../src/control/server/streaming-write.ts'
import type { DaemonMap, Operation, Written } from '../../../src/api/daemon.ts'
import { utf8 } from '../../harness/control.ts'
import { objectsOf, STAMP } from '../../harness/entry-views.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'
import { turns } from '../../harness/turns.ts'

const DELETE = '{"op":"delete","key":"k"}'
const LINE = `${DELETE}\n`
const WRITTEN: Written = { token: 'T', superseded: 0 }

/** A streaming write with a stub of a map, which commits when the test says so. */
class Upload {
  readonly input = new ByteQuota(INPUT_BYTES_RESERVED_MAX)
  readonly stop = new AbortController()
  readonly request = new PassThrough()
  readonly chunks: string[] = []
  readonly response = new Writable({
    write: (chunk: Buffer, _encoding, done) => {
      this.chunks.push(String(chunk))
      done()
    },
    highWaterMark: 1024,
  })
  hasFlushedHeaders = false
  readonly begun: Operation[] = []
  readonly #commits: ((written: Written[]) => void)[] = []

  constructor(parts: Partial<ConstructorParameters<typeof StreamingWrite>[0]> = {}) {
    const waits: Partial<DaemonMap['waits']> = { confirm: () => Promise.resolve(['far']) }
    const write: DaemonMap['write'] = (operations) => {
      this.begun.push(...operations)
      return new Promise((resolve) => this.#commits.push(resolve))
    }
    new StreamingWrite({
      map: { waits, write, completeness: () => ({ state: 'complete' }) } as DaemonMap,
      input: this.input,
      memory: new MemoryReservation(new RequestMemoryBudget()),
      backlogMemory: new MemoryReservation(new RequestMemoryBudget()),
      isBounded: false,
      signal: this.stop.signal,
      anySiblings: false,
      waiting: {},
      request: this.request as unknown as IncomingMessage,
      response: Object.assign(this.response, {
        flushHeaders: () => void (this.hasFlushedHeaders = true),
      }) as ServerResponse,
      ...parts,
    }).start()
  }

  send(bytes: string | Buffer): Promise<void> {
    this.request.write(bytes)
    return turns(2)
  }

  commit(count = Infinity, written = WRITTEN): Promise<void> {
    for (const resolve of this.#commits.splice(0, count)) resolve([written])
    return turns(2)
  }

  /** The answers so far, each as its line number and its error code. */
  get answers(): string[] {
    const lines = objectsOf<{ line?: number; error?: { code: string } }>(this.chunks.join(''))
    const texts = lines.map(({ line, error }) => [line, error?.code].join(' ').trim())
    return this.response.writableEnded ? [...texts, 'end'] : texts
  }

  assertReserved(bytes: number): void {
    const rest = INPUT_BYTES_RESERVED_MAX - bytes
    assert.ok(!this.input.tryTake(rest + 1), `fewer than ${bytes} bytes are reserved`)
    assert.ok(this.input.tryTake(rest), `more than ${bytes} bytes are reserved`)
    this.input.tryTake(-rest)
  }
}

/** Its answers take more than two chunks. */
const NONSENSE = 'nonsense\n'.repeat(2000)

describe('control API: the bulk write handler', () => {
  const time = useStoppedTime()

  it('responds in request order, and ends after the last commit', async () => {
    const upload = new Upload()
    await upload.send(Buffer.from(`${LINE}nonsense\n\n\r\n\xff\n${DELETE}`, 'latin1'))
    upload.request.end()
    await turns()
    assert.deepEqual(upload.chunks, [])
    await upload.commit(1)
    assert.deepEqual(upload.answers, ['1', '2 BAD_REQUEST', '5 BAD_REQUEST'])
    assert.match(upload.chunks.join(''), /the line is not UTF-8/)
    await upload.commit()
    assert.deepEqual(upload.answers.slice(3), ['6', 'end'])
  })

  it('stays open between lines, and sends the responses of one commit together', async () => {
    const upload = new Upload()
    for (const lines of [3, 1]) {
      await upload.send(LINE.repeat(lines))
      await upload.commit()
    }
    assert.deepEqual(upload.answers, ['1', '2', '3', '4'])
    assert.equal(upload.chunks.length, 2, 'chunks of the answer')
  })

  it("responds with every field of the daemon's write result", async () => {
    const upload = new Upload({ waiting: { wait: 1 } })
    const written = { ...WRITTEN, dot: STAMP.dot, value: '5', added: false, clockDoubt: 'a "jump"' }
    await upload.send(LINE + LINE)
    await upload.commit(1, written)
    await upload.commit()
    assert.deepEqual(objectsOf(upload.chunks.join('')), [
      { line: 1, written: { ...written, durableOn: ['far'] } },
      { line: 2, written: WRITTEN },
    ])
  })

  it('lifts the limit on concurrent values of a key only if anySiblings is set', async () => {
    const uploads = [new Upload(), new Upload({ anySiblings: true })]
    for (const upload of uploads) await upload.send('{"op":"put","key":"k","value":"v"}\n')
    const put = { op: 'put', key: utf8('k'), value: utf8('v') }
    assert.deepEqual(
      uploads.map(({ begun }) => begun),
      [[put], [{ ...put, anySiblings: true }]],
    )
  })

  for (const [what, count, bytes] of [
    ['lines', WRITE_LINES_IN_FLIGHT_MAX, 0],
    ['bytes', 2, WRITE_BYTES_IN_FLIGHT_MAX / 2],
  ] as const) {
    it(`stops reading the body while too many ${what} are uncommitted`, async () => {
      const upload = new Upload()
      const state = () => ({ begun: upload.begun.length, paused: upload.request.isPaused() })
      await upload.send(`${DELETE.padEnd(bytes)}\n`.repeat(count) + LINE)
      assert.deepEqual(state(), { begun: count, paused: true })
      await upload.commit(1)
      assert.deepEqual(state(), { begun: count + 1, paused: false })
    })
  }

  it('buffers responses while the client is not reading, and frees the buffer afterwards', async () => {
    const upload = new Upload()
    upload.response.cork()
    for (const text of [NONSENSE, NONSENSE, LINE]) await upload.send(text)
    assert.equal(upload.begun.length, 1)
    upload.request.end()
    await upload.commit()
    upload.response.uncork()
    await turns()
    assert.deepEqual(upload.answers.slice(3999), ['4000 BAD_REQUEST', '4001', 'end'])
    upload.assertReserved(0)
  })

  const withoutMemory = (): MemoryReservation => {
    const memory = new RequestMemoryBudget()
    memory.setFreeMemoryProbe(() => ({ heap: 0, all: 0 }))
    return new MemoryReservation(memory)
  }

  for (const [what, parts] of [
    ['the shared buffer limit', () => ({ input: new ByteQuota(0) })],
    ['the available memory', () => ({ backlogMemory: withoutMemory() })],
  ] as const) {
    it(`applies backpressure when unsent responses exceed ${what}`, async () => {
      const upload = new Upload(parts())
      upload.response.cork()
      for (const text of [NONSENSE, NONSENSE, LINE]) await upload.send(text)
      await time.pass(10 * WRITE_DEADLOCK_MS)
      assert.deepEqual(upload.begun, [])
      upload.response.uncork()
      await turns()
      assert.deepEqual(upload.begun, [{ op: 'delete', key: utf8('k') }])
    })
  }

  it('responds to a fixed-length body only once the upload has finished or stalled', async () => {
    const uploads = [new Upload({ isBounded: true }), new Upload({ isBounded: true })]
    for (const upload of uploads) {
      await upload.send(LINE)
      await upload.commit()
      assert.deepEqual([upload.hasFlushedHeaders, upload.answers], [false, []])
    }
    uploads[0]!.request.end()
    await turns()
    assert.deepEqual(uploads[0]!.answers, ['1', 'end'])
    await time.pass(20_000)
    assert.deepEqual(uploads[1]!.answers, ['1'])
    await time.pass(10 * WRITE_DEADLOCK_MS)
    assert.deepEqual(uploads[1]!.answers, ['1'])
  })

  it('rejects the rest of an upload rather than deadlock with a client that is not reading', async () => {
    const upload = new Upload({ isBounded: true, input: new ByteQuota(0) })
    upload.response.cork()
    for (const text of [NONSENSE, NONSENSE, LINE]) await upload.send(text)
    await time.pass(2 * WRITE_DEADLOCK_MS)
    assert.equal(upload.request.readableLength, 0, 'the caller cannot finish sending')
    upload.response.uncork()
    await turns()
    assert.deepEqual(upload.answers.slice(-2), ['BAD_REQUEST', 'end'])
    assert.match(upload.chunks.at(-1)!, /send fewer lines in one request/)
    assert.deepEqual(upload.begun, [])
    time.assertNoTimers()
  })

  it('reserves memory for a large line until that line or the request ends', async () => {
    const upload = new Upload()
    for (const [text, reserved] of [
      [DELETE.padEnd(CHUNK_BYTES), 0],
      [' ', CHUNK_BYTES + 1],
      [' ', CHUNK_BYTES + 2],
      ['\n', 0],
      [DELETE.padEnd(2 * CHUNK_BYTES), 2 * CHUNK_BYTES],
    ] as const) {
      await upload.send(text)
      upload.assertReserved(reserved)
    }
    upload.request.end()
    await turns()
    await upload.commit()
    upload.assertReserved(0)
    // The signal of every request aborts when it is over.
    upload.stop.abort()
    upload.assertReserved(0)
    assert.deepEqual(upload.answers, ['1', '2', 'end'])
  })

  it('drops a line for which there is no memory, and writes the next', async () => {
    const upload = new Upload()
    const others = INPUT_BYTES_RESERVED_MAX - 2 * CHUNK_BYTES
    upload.input.tryTake(others)
    await upload.send(DELETE.padEnd(2 * CHUNK_BYTES))
    for (const more of [1, 2 * CHUNK_BYTES]) {
      await upload.send(' '.repeat(more))
      upload.assertReserved(others)
    }
    await upload.send(`\n${LINE}`)
    await upload.commit()
    assert.deepEqual(upload.answers, ['1 OVERLOADED', '2'])
  })

  it('rejects a line that exceeds the value size limit', async () => {
    const upload = new Upload()
    await upload.send(Buffer.alloc(LINE_BYTES_MAX + 1))
    await upload.send('\n')
    assert.deepEqual(upload.answers, ['1 VALUE_TOO_LARGE'])
  })

  it('completes the writes in progress when the daemon stops, and starts no others', async () => {
    const upload = new Upload()
    await upload.send(`${DELETE.padEnd(WRITE_BYTES_IN_FLIGHT_MAX)}\n${LINE}`)
    upload.stop.abort(stoppingError())
    await upload.send(LINE)
    assert.equal(upload.request.readableLength, 0, 'the caller cannot finish sending')
    await upload.commit()
    assert.deepEqual(upload.answers, ['1', 'STOPPING', 'end'])
    assert.equal(upload.begun.length, 1, 'writes that were begun')
  })

  it('ends at once if the daemon is already stopping', () => {
    const upload = new Upload({ signal: AbortSignal.abort(stoppingError()) })
    assert.deepEqual(upload.answers, ['STOPPING', 'end'])
  })

  it('releases its memory and sends nothing when the caller has disconnected', async () => {
    const upload = new Upload()
    await upload.send(LINE.padEnd(2 * CHUNK_BYTES))
    upload.request.destroy(new Error('aborted'))
    upload.response.destroy()
    upload.stop.abort()
    upload.assertReserved(0)
    await upload.commit()
    assert.deepEqual(upload.answers, [])
  })
})
