/** One streaming write, commit by commit: the order of its answers, its limits, and its end. */
import assert from 'node:assert/strict'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { PassThrough, Writable } from 'node:stream'
import {
  ByteQuota,
  RequestMemoryBudget,
  MemoryReservation,
} from '../../../src/core/map/request-memory.ts'
import { stoppingError } from '../../../src/control/server/context.ts'
import {
  CHUNK_BYTES,
  INPUT_BYTES_RESERVED_MAX,
  LINE_BYTES_MAX,
  WRITE_DEADLOCK_MS,
  WRITE_BYTES_IN_FLIGHT_MAX,
  WRITE_LINES_IN_FLIGHT_MAX,
} from '../../../src/control/format/limits.ts'
import { WriteSession } from '../../../src/control/server/write-session.ts'
import type { DaemonMap, Operation, Written } from '../../../src/api/daemon.ts'
import { utf8 } from '../../harness/control.ts'
import { objectsOf, STAMP } from '../../harness/entry-views.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'
import { turns } from '../../harness/turns.ts'

const DELETE = '{"op":"delete","key":"k"}'
const LINE = `${DELETE}\n`
const WRITTEN: Written = { token: 'T', superseded: 0 }

/** A session with a stub of a map, which commits when the test says so. */
class Session {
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

  constructor(parts: Partial<ConstructorParameters<typeof WriteSession>[0]> = {}) {
    const waits: Partial<DaemonMap['waits']> = { confirm: () => Promise.resolve(['far']) }
    const write: DaemonMap['write'] = (operations) => {
      this.begun.push(...operations)
      return new Promise((resolve) => this.#commits.push(resolve))
    }
    new WriteSession({
      map: { waits, write } as DaemonMap,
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
    const session = new Session()
    await session.send(Buffer.from(`${LINE}nonsense\n\n\r\n\xff\n${DELETE}`, 'latin1'))
    session.request.end()
    await turns()
    assert.deepEqual(session.chunks, [])
    await session.commit(1)
    assert.deepEqual(session.answers, ['1', '2 BAD_REQUEST', '5 BAD_REQUEST'])
    assert.match(session.chunks.join(''), /the line is not UTF-8/)
    await session.commit()
    assert.deepEqual(session.answers.slice(3), ['6', 'end'])
  })

  it('stays open between lines, and sends the responses of one commit together', async () => {
    const session = new Session()
    for (const lines of [3, 1]) {
      await session.send(LINE.repeat(lines))
      await session.commit()
    }
    assert.deepEqual(session.answers, ['1', '2', '3', '4'])
    assert.equal(session.chunks.length, 2, 'chunks of the answer')
  })

  it("responds with every field of the daemon's write result", async () => {
    const session = new Session({ waiting: { wait: 1 } })
    const written = { ...WRITTEN, dot: STAMP.dot, value: '5', added: false, clockDoubt: 'a "jump"' }
    await session.send(LINE + LINE)
    await session.commit(1, written)
    await session.commit()
    assert.deepEqual(objectsOf(session.chunks.join('')), [
      { line: 1, written: { ...written, durableOn: ['far'] } },
      { line: 2, written: WRITTEN },
    ])
  })

  it('lifts the limit on concurrent values of a key only if anySiblings is set', async () => {
    const sessions = [new Session(), new Session({ anySiblings: true })]
    for (const session of sessions) await session.send('{"op":"put","key":"k","value":"v"}\n')
    const put = { op: 'put', key: utf8('k'), value: utf8('v') }
    assert.deepEqual(
      sessions.map(({ begun }) => begun),
      [[put], [{ ...put, anySiblings: true }]],
    )
  })

  for (const [what, count, bytes] of [
    ['lines', WRITE_LINES_IN_FLIGHT_MAX, 0],
    ['bytes', 2, WRITE_BYTES_IN_FLIGHT_MAX / 2],
  ] as const) {
    it(`stops reading the body while too many ${what} are uncommitted`, async () => {
      const session = new Session()
      const state = () => ({ begun: session.begun.length, paused: session.request.isPaused() })
      await session.send(`${DELETE.padEnd(bytes)}\n`.repeat(count) + LINE)
      assert.deepEqual(state(), { begun: count, paused: true })
      await session.commit(1)
      assert.deepEqual(state(), { begun: count + 1, paused: false })
    })
  }

  it('buffers responses while the client is not reading, and frees the buffer afterwards', async () => {
    const session = new Session()
    session.response.cork()
    for (const text of [NONSENSE, NONSENSE, LINE]) await session.send(text)
    assert.equal(session.begun.length, 1)
    session.request.end()
    await session.commit()
    session.response.uncork()
    await turns()
    assert.deepEqual(session.answers.slice(3999), ['4000 BAD_REQUEST', '4001', 'end'])
    session.assertReserved(0)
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
      const session = new Session(parts())
      session.response.cork()
      for (const text of [NONSENSE, NONSENSE, LINE]) await session.send(text)
      await time.pass(10 * WRITE_DEADLOCK_MS)
      assert.deepEqual(session.begun, [])
      session.response.uncork()
      await turns()
      assert.deepEqual(session.begun, [{ op: 'delete', key: utf8('k') }])
    })
  }

  it('responds to a fixed-length body only once the upload has finished or stalled', async () => {
    const sessions = [new Session({ isBounded: true }), new Session({ isBounded: true })]
    for (const session of sessions) {
      await session.send(LINE)
      await session.commit()
      assert.deepEqual([session.hasFlushedHeaders, session.answers], [false, []])
    }
    sessions[0]!.request.end()
    await turns()
    assert.deepEqual(sessions[0]!.answers, ['1', 'end'])
    await time.pass(20_000)
    assert.deepEqual(sessions[1]!.answers, ['1'])
    await time.pass(10 * WRITE_DEADLOCK_MS)
    assert.deepEqual(sessions[1]!.answers, ['1'])
  })

  it('rejects the rest of an upload rather than deadlock with a client that is not reading', async () => {
    const session = new Session({ isBounded: true, input: new ByteQuota(0) })
    session.response.cork()
    for (const text of [NONSENSE, NONSENSE, LINE]) await session.send(text)
    await time.pass(2 * WRITE_DEADLOCK_MS)
    assert.equal(session.request.readableLength, 0, 'the caller cannot finish sending')
    session.response.uncork()
    await turns()
    assert.deepEqual(session.answers.slice(-2), ['BAD_REQUEST', 'end'])
    assert.match(session.chunks.at(-1)!, /send fewer lines in one request/)
    assert.deepEqual(session.begun, [])
    time.assertNoTimers()
  })

  it('reserves memory for a large line until that line or the request ends', async () => {
    const session = new Session()
    for (const [text, reserved] of [
      [DELETE.padEnd(CHUNK_BYTES), 0],
      [' ', CHUNK_BYTES + 1],
      [' ', CHUNK_BYTES + 2],
      ['\n', 0],
      [DELETE.padEnd(2 * CHUNK_BYTES), 2 * CHUNK_BYTES],
    ] as const) {
      await session.send(text)
      session.assertReserved(reserved)
    }
    session.request.end()
    await turns()
    await session.commit()
    session.assertReserved(0)
    // The signal of every request aborts when it is over.
    session.stop.abort()
    session.assertReserved(0)
    assert.deepEqual(session.answers, ['1', '2', 'end'])
  })

  it('drops a line for which there is no memory, and writes the next', async () => {
    const session = new Session()
    const others = INPUT_BYTES_RESERVED_MAX - 2 * CHUNK_BYTES
    session.input.tryTake(others)
    await session.send(DELETE.padEnd(2 * CHUNK_BYTES))
    for (const more of [1, 2 * CHUNK_BYTES]) {
      await session.send(' '.repeat(more))
      session.assertReserved(others)
    }
    await session.send(`\n${LINE}`)
    await session.commit()
    assert.deepEqual(session.answers, ['1 OVERLOADED', '2'])
  })

  it('rejects a line that exceeds the value size limit', async () => {
    const session = new Session()
    await session.send(Buffer.alloc(LINE_BYTES_MAX + 1))
    await session.send('\n')
    assert.deepEqual(session.answers, ['1 VALUE_TOO_LARGE'])
  })

  it('completes the writes in progress when the daemon stops, and starts no others', async () => {
    const session = new Session()
    await session.send(`${DELETE.padEnd(WRITE_BYTES_IN_FLIGHT_MAX)}\n${LINE}`)
    session.stop.abort(stoppingError())
    await session.send(LINE)
    assert.equal(session.request.readableLength, 0, 'the caller cannot finish sending')
    await session.commit()
    assert.deepEqual(session.answers, ['1', 'STOPPING', 'end'])
    assert.equal(session.begun.length, 1, 'writes that were begun')
  })

  it('ends at once if the daemon is already stopping', () => {
    const session = new Session({ signal: AbortSignal.abort(stoppingError()) })
    assert.deepEqual(session.answers, ['STOPPING', 'end'])
  })

  it('releases its memory and sends nothing when the caller has disconnected', async () => {
    const session = new Session()
    await session.send(LINE.padEnd(2 * CHUNK_BYTES))
    session.request.destroy(new Error('aborted'))
    session.response.destroy()
    session.stop.abort()
    session.assertReserved(0)
    await session.commit()
    assert.deepEqual(session.answers, [])
  })
})
