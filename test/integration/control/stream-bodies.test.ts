/** The chunks of listings, exports and watches: what is in them, and how much is made at once. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { stoppingError } from '../../../src/control/server/context.ts'
import { formatExportLines, isLargeCollection } from '../../../src/control/format/export-lines.ts'
import { CHUNK_BYTES, SCAN_KEYS_MAX } from '../../../src/control/format/limits.ts'
import { COLLECTIONS } from '../../../src/api/data-types.ts'
import {
  paginateElements,
  streamElementLines,
} from '../../../src/control/format/collection-json.ts'
import {
  streamListings,
  WatchBody,
  type KeyListingOptions,
} from '../../../src/control/server/streams.ts'
import type {
  DaemonMap,
  EntryView,
  PartView,
  ScanOptions,
  WatchEvent,
} from '../../../src/api/daemon.ts'
import { collect, utf8 } from '../../harness/control.ts'
import { clear, describeOneMap } from '../../harness/each-map.ts'
import { entry, objectsOf, sibling, STAMP } from '../../harness/entry-views.ts'
import { useReplacements } from '../../harness/replacements.ts'
import { useStoppedTimersOf } from '../../harness/stopped-time.ts'
import { turns } from '../../harness/turns.ts'

const STOPPED =
  '{"error":{"code":"STOPPING","message":"the daemon is stopping; ask again when it is up"}}\n'
const { signal } = new AbortController()
const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString()
const names = (count: number): string[] => Array.from({ length: count }, (_, n) => String(1000 + n))

/** It aborts only if the code under test lets the event loop turn. */
function stopsInNextTurn(): AbortSignal {
  const stop = new AbortController()
  setImmediate(() => stop.abort(stoppingError()))
  return stop.signal
}

describeOneMap('control API: a streamed key listing', (served) => {
  const replace = useReplacements()
  beforeEach(() => clear(served))

  /** Each line has the key, and is as long as the value. `limits`: how many keys each step asked for. */
  async function list(
    sizes: Record<string, number>,
    pages = (): Partial<KeyListingOptions> => ({}),
  ) {
    const { map } = served
    for (const [key, size] of Object.entries(sizes)) await map.put(utf8(key), Buffer.alloc(size))
    const scan = map.scan.bind(map)
    const limits: number[] = []
    replace(map, 'scan', (options: ScanOptions) => {
      assert.ok(limits.push(options.limit) < 10, 'the listing does not end')
      return scan(options)
    })
    const line = ({ key, siblings }: EntryView) => [
      text(key).padEnd(siblings[0]!.value.length - 1, '.'),
    ]
    const chunks = await collect(streamListings(map, { signal, line, ...pages() }))
    return { chunks: chunks.map((chunk) => chunk.replaceAll(/\.+/g, '')), limits }
  }

  it('contains only the keys that match the prefix and follow the cursor', async () => {
    const { chunks } = await list({ a1: 0, a2: 0, a3: 0, b: 0 }, () => ({
      prefix: utf8('a'),
      after: utf8('a1'),
    }))
    assert.deepEqual(chunks, ['a2\na3\n'])
  })

  it('ends a chunk at the size limit, and adapts the number of keys that the next scan reads', async () => {
    assert.deepEqual(await list({ a: CHUNK_BYTES / 2, b: CHUNK_BYTES / 2, c: CHUNK_BYTES }), {
      chunks: ['a\nb\n', 'c\n'],
      limits: [SCAN_KEYS_MAX, 4, 2],
    })
  })

  it('sends a large value in a separate chunk, and still returns no more keys than requested', async () => {
    assert.deepEqual(
      await list({ a: 0, b: CHUNK_BYTES + 1, c: 0, d: 0, e: 0 }, () => ({ limit: 4 })),
      {
        chunks: ['a\n', 'b', '\n', 'c\n', 'd\n'],
        limits: [4, 2, 1, 1],
      },
    )
  })

  it('sends a long output line in a separate chunk', async () => {
    const { chunks } = await list({ a: 0, b: 0 }, () => ({
      isLong: ({ key }) => text(key) === 'b',
    }))
    assert.deepEqual(chunks, ['a\n', 'b', '\n'])
  })

  it('ends with a STOPPING error if the daemon stops between two chunks', async () => {
    const { chunks } = await list({ a: CHUNK_BYTES, b: 0 }, () => ({ signal: stopsInNextTurn() }))
    assert.deepEqual(chunks, ['a\n', STOPPED])
  })
})

/** A stub of a map, in which every collection has these parts. */
function withParts(all: PartView[]): DaemonMap {
  let steps = 0
  const parts: DaemonMap['kinds']['parts'] = (_key, _kind, { after = utf8(''), limit }) => {
    assert.ok(++steps < 10, 'the listing does not end')
    return all.filter(({ name }) => Buffer.compare(name, after) > 0).slice(0, limit)
  }
  return { kinds: { parts } } as DaemonMap
}

const withMembers = (members: string[]): DaemonMap =>
  withParts(members.map((name) => ({ name: utf8(name), siblings: [] })))

describe('control API: a streamed response with the members of a set', () => {
  const type = COLLECTIONS.set
  const chunksOf = (members: string[], stop = signal): Promise<string[]> =>
    collect(
      streamElementLines(paginateElements(withMembers(members).kinds, utf8('k'), type), {
        type,
        all: false,
        signal: stop,
      }),
    )
  const linesOf = (members: string[]): string =>
    members.map((member) => `{"member":"${member}"}\n`).join('')

  it('contains each member exactly once, even if the set is read in several pages', async () => {
    const all = names(2 * SCAN_KEYS_MAX)
    assert.deepEqual(
      await chunksOf(all),
      [all.slice(0, SCAN_KEYS_MAX), all.slice(SCAN_KEYS_MAX)].map(linesOf),
    )
  })

  it('is split into chunks at the size limit', async () => {
    const full = 'a'.repeat(CHUNK_BYTES - linesOf(['']).length)
    assert.deepEqual(await chunksOf([full, 'b', 'c']), [[full], ['b', 'c']].map(linesOf))
  })

  it('ends with a STOPPING error if the daemon stops between two chunks', async () => {
    const chunks = await chunksOf(names(SCAN_KEYS_MAX + 1), stopsInNextTurn())
    assert.deepEqual(chunks, [linesOf(names(SCAN_KEYS_MAX)), STOPPED])
  })
})

describe('control API: the lines of an export', () => {
  const exported = (map: DaemonMap, view: EntryView): unknown[] =>
    objectsOf([...formatExportLines(map, view)].join(''))
  const set = (size: number): EntryView => entry('k', sibling('', { kind: 'set', size }))
  const setLine = (size: number, members: string[]) => ({
    key: 'k',
    siblings: [{ kind: 'set', size, ...STAMP }],
    members: members.map((member) => ({ member })),
  })

  it('contain all concurrent string values of a key, but omit a set that lost the conflict', () => {
    const view = entry(
      'k',
      sibling('5', { kind: 'counter' }),
      sibling('', { kind: 'set', size: 1 }),
      sibling('a'),
    )
    const siblings = [
      { value: '5', kind: 'counter', ...STAMP },
      { value: 'a', kind: 'register', ...STAMP },
    ]
    assert.deepEqual(exported(withParts([]), view), [{ key: 'k', siblings }])
  })

  it('contain the concurrent values of a hash field, the winning one last', () => {
    const siblings = [sibling('new'), sibling('5', { kind: 'counter' }), sibling('old')]
    const view = entry('k', sibling('', { kind: 'hash', size: 1 }))
    const fields = [
      { field: 'f', value: 'old' },
      { field: 'f', value: 'new', beside: true },
    ]
    assert.deepEqual(exported(withParts([{ name: utf8('f'), siblings }]), view), [
      { key: 'k', siblings: [{ kind: 'hash', size: 1, ...STAMP }], fields },
    ])
  })

  it('contain each set member exactly once, even if the set is read in several pages', () => {
    const all = names(SCAN_KEYS_MAX + 1)
    assert.deepEqual(exported(withMembers(all), set(all.length)), [setLine(all.length, all)])
  })

  it('split a set over several lines once the chunk size limit is reached', () => {
    const full = (letter: string): string => letter.repeat(CHUNK_BYTES - '{"member":""}'.length)
    assert.deepEqual(exported(withMembers([full('a'), full('b')]), set(2)), [
      setLine(2, [full('a')]),
      { ...setLine(2, [full('b')]), continued: true },
    ])
  })

  it('are built incrementally for a key with more than eight elements', () => {
    assert.deepEqual([entry('k', sibling('a')), set(8), set(9)].filter(isLargeCollection), [set(9)])
  })
})

describeOneMap('control API: a watch stream', (served) => {
  const time = useStoppedTimersOf('/src/control/')
  const watchBody = (events: AsyncIterable<WatchEvent>, stop = signal): WatchBody =>
    new WatchBody(events, stop, 1000)

  it('sends each change at once, a heartbeat when idle, and finally the reason for closing', async () => {
    const { map } = served
    await map.put(utf8('k'), utf8('v'))
    const stop = new AbortController()
    const sent: string[] = []
    const reading = (async () => {
      for await (const piece of watchBody(map.watch(utf8(''), stop.signal), stop.signal)) {
        assert.ok(sent.push(String(piece)) < 10, 'it sends without a pause')
      }
    })()
    const sentIn = async (ms: number): Promise<string> => {
      await time.pass(ms)
      return sent.splice(0).join('')
    }
    assert.deepEqual([await sentIn(0), await sentIn(999), await sentIn(1)], ['\n', '', '\n'])
    await map.delete(utf8('k'))
    assert.match(await sentIn(0), /^\{"key":"k","siblings":\[\],"cursor":"[\w-]+"\}\n$/)
    stop.abort(stoppingError())
    assert.equal(await sentIn(0), STOPPED)
    await reading
    assert.equal(time.timers(), 0, 'a timer is left')
  })

  it('sends changes that arrive together in one chunk', async () => {
    async function* events(): AsyncGenerator<WatchEvent> {
      await turns(1)
      for (const name of names(3)) yield { key: utf8(name) }
    }
    const chunks: string[] = []
    await once(
      watchBody(events()).on('data', (chunk) => chunks.push(String(chunk))),
      'end',
    )
    const lines = names(3).map((name) => `{"key":"${name}","siblings":[]}\n`)
    assert.deepEqual(chunks, ['\n', lines.join('')])
  })

  it('waits for a slow reader, and never puts a heartbeat in the middle of a line', async () => {
    const value = Buffer.alloc(CHUNK_BYTES, 'v')
    let taken = 0
    async function* events(): AsyncGenerator<WatchEvent> {
      for (; taken < 10; taken++) {
        const siblings = [sibling(value), sibling(value)]
        yield { key: utf8('k'), entry: { key: utf8('k'), token: 't', siblings } }
      }
    }
    const body = watchBody(events())
    await time.pass(5000)
    assert.equal(taken, 0)
    const lines = (await body.toArray()).join('').trim().split('\n')
    assert.deepEqual(
      lines.map((line) => (JSON.parse(line) as EntryView).siblings.length),
      Array(10).fill(2),
    )
  })

  it("cancels the daemon's watch when the client disconnects", async () => {
    let isOpen = true
    async function* events(): AsyncGenerator<WatchEvent> {
      try {
        yield { key: utf8('k') }
      } finally {
        await turns(1)
        isOpen = false
      }
    }
    watchBody(events()).destroy()
    await turns()
    assert.ok(!isOpen, 'the watch is still open')
  })
})
