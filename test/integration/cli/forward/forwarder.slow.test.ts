/** The rules of `hearsay forward`, with a real daemon and a target in memory. */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { setImmediate as turn } from 'node:timers/promises'

import { Forwarder } from '../../../../src/forward/forwarder.ts'
import { BATCH, Outbox, OutboxScan } from '../../../../src/forward/outbox.ts'
import { TargetError } from '../../../../src/forward/target.ts'
import type { Value } from '../../../../src/forward/target.ts'
import { defaultConfig } from '../../../../src/index.ts'
import { bytes, until } from '../../../harness/daemons.ts'
import { MapFleet, sees } from '../../../harness/map-fleet.ts'

const text = (some: Uint8Array): string => Buffer.from(some).toString()
const numbered = (name: string, length: number): string[] =>
  Array.from({ length }, (_, i) => `${name} ${i}`)
const NEVER_MS = 3_600_000
const BATCH_MS = BATCH.ms

describe('the forwarder', () => {
  const fleet = new MapFleet()
  let stops: (() => Promise<void>)[] = []
  let said: string[]
  let batches: string[][]
  let stored: Map<string, Value>
  /** Runs before a batch is stored. It may throw. */
  let onBatch: (values: readonly Value[]) => Promise<void> | void
  let keys = 0

  beforeEach(async () => {
    ;[said, batches, stored, onBatch] = [[], [], new Map(), () => undefined]
    await fleet.found({ limits: { ...defaultConfig('').limits, watchKeys: 100 } })
  })

  afterEach(async () => {
    for (const stop of stops) await stop()
    stops = []
    BATCH.ms = BATCH_MS
    await fleet.end()
  })

  function make(
    map: string,
    options: { once: boolean; signal?: AbortSignal; retryMs?: number },
    at = 'hub',
  ) {
    // A single pass ends its last batch itself. So the sizes of batches need not depend on speed.
    if (options.once) BATCH.ms = NEVER_MS
    const say = (line: string): void => void said.push(line)
    const source = { prefix: bytes('out/'), isPattern: map.endsWith('*') }
    const send = async (values: readonly Value[]): Promise<void> => {
      batches.push(values.map(({ value }) => text(value)))
      await onBatch(values)
      for (const value of values) stored.set(value.id, value)
    }
    const outbox = new Outbox(fleet.client(at, map), source, say)
    return new Forwarder(outbox, { name: 'memory', send }, { ...options, say })
  }

  function start(map: string, retryMs = 50): Forwarder {
    const abort = new AbortController()
    const forwarder = make(map, { once: false, signal: abort.signal, retryMs })
    const running = forwarder.run().catch((error: Error) => assert.equal(error.name, 'AbortError'))
    stops.push(async () => {
      abort.abort()
      await running
    })
    return forwarder
  }

  async function write(map: string, values: string[]): Promise<void> {
    if (!fleet.hub.maps.names().includes(map)) await fleet.admin.createMap({ name: map })
    await until(`the map ${map}`, () => fleet.hub.maps.names().includes(map))
    const key = (): Uint8Array => bytes(`out/${String(keys++).padStart(6, '0')}`)
    await fleet.hub
      .map(map)
      .write(values.map((one) => ({ op: 'put', key: key(), value: bytes(one) })))
  }

  const left = (map: string): string[] =>
    fleet.hub
      .map(map)
      .scan({ limit: 10_000 })
      .map(({ siblings }) => text(siblings[0]!.value))
  const storedTexts = (): string[] => Array.from(stored.values(), ({ value }) => text(value)).sort()
  const rejectBad = (values: readonly Value[]): void => {
    if (values.some(({ value }) => text(value).startsWith('bad')))
      throw new TargetError('unknown', 'it is bad')
  }

  it('sends batches of at most 1,000 values, and deletes no key outside the outbox prefix', async () => {
    await write('default', numbered('line', 2500))
    await fleet.hub.put(bytes('outer'), bytes('kept'))
    assert.equal(await make('default', { once: true }).run(), true)
    assert.deepEqual(storedTexts(), numbered('line', 2500).sort())
    assert.equal(Math.max(...batches.map(({ length }) => length)), 1000)
    assert.deepEqual(left('default'), ['kept'])
  })

  it('starts a new batch once the current batch reaches 4 MiB', async () => {
    for (let i = 0; i < 3; i++) await write('default', ['x'.repeat(3 * 2 ** 20)])
    await make('default', { once: true }).run()
    assert.deepEqual(
      batches.map(({ length }) => length),
      [2, 1],
    )
  })

  it('also delivers the new value if a key is overwritten during its delivery', async () => {
    await fleet.hub.put(bytes('out/a'), bytes('first'))
    onBatch = async () => {
      if (batches.length === 1) await fleet.hub.put(bytes('out/a'), bytes('second'))
    }
    start('default')
    await until('an empty map', () => left('default').length === 0)
    assert.deepEqual(batches.flat(), ['first', 'second'])
  })

  it('delivers every concurrent value of a key, and deletes the key only when all are stored', async () => {
    const { token } = await fleet.hub.put(bytes('out/a'), bytes('old'))
    for (const value of ['good', 'bad'])
      await fleet.hub.put(bytes('out/a'), bytes(value), { token })
    onBatch = rejectBad
    assert.equal(await make('default', { once: true }).run(), false)
    assert.deepEqual(storedTexts(), ['good'])
    assert.equal(fleet.hub.get(bytes('out/a'))!.siblings.length, 2)
    onBatch = () => undefined
    assert.equal(await make('default', { once: true }).run(), true)
    assert.deepEqual([storedTexts(), left('default')], [['bad', 'good'], []])
  })

  it('gives a value the same deduplication id on two replicas, and deletes the delivered key', async () => {
    const pump = await fleet.join({ name: 'pump', leaf: true, ownMap: true })
    await pump.map('own').put(bytes('out/a'), bytes('21.5'))
    await sees(fleet.hub, 'pump', 'out/a', '21.5')
    onBatch = async () => {
      if (batches.length === 1) await make('own', { once: true }, 'pump').run()
    }
    await make('pu*', { once: true }).run()
    assert.deepEqual([batches, stored.size], [[['21.5'], ['21.5']], 1])
    await sees(pump, 'pump', 'out/a', undefined)
  })

  it('fails on a read-only leaf node, which cannot delete delivered keys', async () => {
    await write('default', ['line'])
    const shop = await fleet.join({ name: 'shop', leaf: true })
    await fleet.admin.grant({ pattern: 'shop', map: 'default', access: 'read' })
    await until(
      'the line',
      () => shop.maps.names().includes('default') && shop.scan({ limit: 1 }).length > 0,
    )
    await assert.rejects(make('default', { once: false }, 'shop').run(), { code: 'READ_ONLY' })
  })

  it('logs and skips keys that are not strings, and warns once about keys with a TTL', async () => {
    await fleet.hub.write([{ op: 'sadd', key: bytes('out/set'), member: bytes('m') }])
    for (const key of ['out/a', 'out/b'])
      await fleet.hub.put(bytes(key), bytes(key), { expiresAt: Date.now() + NEVER_MS })
    await make('default', { once: true }).run()
    assert.deepEqual(storedTexts(), ['out/a', 'out/b'])
    assert.notEqual(fleet.hub.get(bytes('out/set')), undefined)
    assert.equal(said.length, 2)
    assert.match(said[0]!, /out\/a in the map default has a TTL/)
    assert.match(said[1]!, /out\/set in the map default stays: its type is set/)
  })

  it('loses no value and splits no batch while the sink is down, and reports the backlog', async () => {
    await write('pump-1', numbered('early', 10))
    onBatch = () => {
      throw new TargetError('unknown', 'it is down')
    }
    const forwarder = start('pump-*')
    await until('a retry', () => batches.length >= 4)
    for (let i = 0; i < 4; i++) await write('pump-1', numbered(`late ${i}`, 1000))
    assert.deepEqual(new Set(batches.map(({ length }) => length)), new Set([10, 0]))
    assert.equal(left('pump-1').length, 4010)
    assert.ok(forwarder.progress.backlogMs > 0)
    onBatch = () => undefined
    await until(
      'no backlog',
      () => left('pump-1').length === 0 && forwarder.progress.backlogMs === 0,
    )
    assert.equal(stored.size, 4010)
    assert.equal(said[0], 'delivery to memory failed, retrying: it is down')
    assert.match(said[1]!, /^delivery to memory works again/)
    assert.equal(said.length, 2)
  })

  it('rejects no value while the sink takes only empty batches', async () => {
    await write('pump-1', numbered('a', 20))
    await write('pump-2', ['b'])
    onBatch = ({ length }) => {
      if (length > 0) throw new TargetError('unknown', 'it is broken')
    }
    await assert.rejects(
      make('pump-*', { once: true }).run(),
      /no value gets through.*it is broken/,
    )
    batches = []
    const forwarder = start('pump-*')
    await until('retries', () => batches.filter((batch) => batch.join() === 'b').length >= 3)
    await until('the report', () => said.length > 0)
    assert.equal(forwarder.progress.rejected, 0)
    onBatch = () => undefined
    await until('no backlog', () => forwarder.progress.backlogMs === 0)
    assert.equal(stored.size, 21)
    assert.match(
      said.join('\n'),
      /^.* retrying: no value gets through.* in the map pump-.*\n.* works again .*$/,
    )
  })

  it('rejects no value that fails once', async () => {
    await write('default', ['line'])
    onBatch = () => {
      if (batches.length === 1) throw new TargetError('unknown', 'it was away')
    }
    assert.deepEqual([await make('default', { once: true }).run(), said], [true, []])
  })

  it('names every bad value in one run, in whatever order the bisection meets them', async () => {
    await write('default', numbered('bad', 3))
    onBatch = rejectBad
    for (let run = 0; run < 10; run++) {
      await write('default', ['good'])
      said = []
      const forwarder = make('default', { once: true })
      assert.deepEqual([await forwarder.run(), forwarder.progress.rejected], [false, 3])
      assert.deepEqual([said.length, left('default')], [3, numbered('bad', 3)])
    }
  })

  for (const kind of ['overload', 'throttled'] as const) {
    it(`shrinks the batch after "${kind}", and lets it grow again`, async () => {
      await write('default', numbered('early', 1000))
      onBatch = ({ length }) => {
        if (length > 100) throw new TargetError(kind, 'too many')
      }
      start('default')
      await until('the backlog to drain', () => left('default').length === 0)
      onBatch = () => undefined
      batches = []
      for (let i = 0; i < 4; i++) await write('default', numbered(`late ${i}`, 1000))
      await until('the rest', () => stored.size === 5000)
      assert.ok(batches.some(({ length }) => length > 200))
      assert.doesNotMatch(said.join(), /rejected/)
    })
  }

  it('shrinks a batch that is refused again after Retry-After, but not one that then passes', async () => {
    await write('default', numbered('line', 8))
    onBatch = ({ length }) => {
      if (length > 2 || batches.length % 2 === 1)
        throw new TargetError('throttled', 'slow down', { retryAfterMs: 1 })
    }
    start('default')
    await until('an empty map', () => left('default').length === 0)
    assert.deepEqual(
      batches.slice(0, 6).map(({ length }) => length),
      [8, 8, 2, 2, 2, 2],
    )
  })

  it('delivers the other values if one of them makes the sink time out', async () => {
    await write('default', ['bad', ...numbered('line', 30)])
    onBatch = (values) => {
      if (values.some(({ value }) => text(value) === 'bad'))
        throw new TargetError('overload', 'no answer')
    }
    start('default')
    await until('the others', () => left('default').join() === 'bad')
    assert.match(said.join(), /out\/\d+ in the map default.*no answer/)
  })

  it('does not delete a value that the sink rejects, but logs it once and retries it', async () => {
    await write('pump-1', [...numbered('a', 50), 'bad', ...numbered('b', 50)])
    await write('pump-2', numbered('c', 50))
    onBatch = rejectBad
    const forwarder = start('pump-*')
    await until('retries', () => batches.filter((batch) => batch.join() === 'bad').length >= 3)
    await until('the good ones', () => left('pump-1').length + left('pump-2').length === 1)
    assert.equal(stored.size, 150)
    assert.equal(forwarder.progress.rejected, 1)
    assert.ok(forwarder.progress.backlogMs > 0)
    assert.match(
      said.join('\n'),
      /^out\/\d+ in the map pump-1 was rejected, and stays there: it is bad$/,
    )
    onBatch = () => undefined
    await until('no backlog', () => forwarder.progress.backlogMs === 0)
    assert.deepEqual([left('pump-1'), forwarder.progress.rejected], [[], 0])
  })

  it('removes a rejected value from the backlog when its key is deleted', async () => {
    await fleet.hub.put(bytes('out/a'), bytes('bad'))
    onBatch = rejectBad
    const forwarder = start('default')
    await until('the rejection', () => forwarder.progress.rejected === 1)
    await fleet.hub.delete(bytes('out/a'))
    await until('no backlog', () => forwarder.progress.backlogMs === 0)
    assert.equal(forwarder.progress.rejected, 0)
  })

  it('isolates a map whose values the sink keeps rejecting, and limits the retries', async () => {
    await write('pump-1', numbered('bad', 1000))
    await write('pump-2', numbered('early', 10))
    onBatch = rejectBad
    start('pump-*', NEVER_MS)
    await until('the early ones', () => left('pump-2').length === 0)
    await Promise.all([write('pump-1', ['bad again']), write('pump-2', ['late'])])
    await until('the late one', () => left('pump-2').length === 0)
    assert.deepEqual(
      batches.filter((batch) => batch.includes('late')),
      [['late']],
    )
    assert.ok(batches.length < 150, `${batches.length} runs`)
  })

  it('eventually delivers the only valid value in a queue of rejected values', async () => {
    await write('pump-1', [...numbered('bad', 150), 'good', ...numbered('bad', 150)])
    onBatch = rejectBad
    start('pump-*', 5)
    await until('the good one', () => stored.size === 1)
  })

  it('delivers the value of a quiet map without waiting for the backlog of a busy map', async () => {
    for (let i = 0; i < 5; i++) await write('pump-1', numbered(`busy ${i}`, 1000))
    await write('pump-2', ['quiet'])
    await make('pump-*', { once: true }).run()
    assert.ok(batches[0]!.includes('quiet'))
  })

  it('waits until a map matches the configured name pattern, and resumes after a daemon restart', async () => {
    start('pump-*')
    await until('the error', () => said.some((line) => line.endsWith('(NO_SUCH_MAP)')))
    await write('pump-1', ['before'])
    await until('the first', () => left('pump-1').length === 0)
    await fleet.hub.stop()
    fleet.hub = await fleet.restart('hub', { networkKey: fleet.path('fleet.key') })
    await fleet.client('hub', 'pump-1').put(bytes('out/z'), bytes('after'))
    await until('the second', () => left('pump-1').length === 0)
    assert.deepEqual(storedTexts(), ['after', 'before'])
  })

  it('continues with the other maps if one map is dropped during a delivery', async () => {
    await write('pump-1', ['dropped'])
    await write('pump-2', ['kept'])
    onBatch = async () => {
      if (batches.length > 1) return
      await fleet.admin.dropMap('pump-1')
      await until('the drop', () => !fleet.hub.maps.names().includes('pump-1'))
    }
    const forwarder = start('pump-*')
    await until('no backlog', () => forwarder.progress.backlogMs === 0)
    assert.deepEqual([left('pump-2'), batches.length], [[], 1])
    assert.match(said.join(), /delivered values stay in the map pump-1: .*NO_SUCH_MAP/)
  })
})

describe('the outbox scan of "hearsay forward"', () => {
  it('does not read ahead until the next batch is requested', async () => {
    let read = 0
    const events = Readable.from(numbered('out/', 5000).map((key) => ({ key: bytes(key) })))
    const version = { token: '', undelivered: 1 }
    const pass = new OutboxScan(
      events,
      ({ key }) => [
        { id: String(read++), map: 'm', key, value: key, timeMs: 0, writer: '', version },
      ],
      new AbortController(),
    )
    for (const total of [1000, 2000]) {
      assert.equal((await pass.nextBatch(Infinity))!.values.length, 1000)
      await turn()
      assert.equal(read, total)
    }
    pass.close()
  })
})
