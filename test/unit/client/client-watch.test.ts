/** What the small client reports of a watch. */
import assert from 'node:assert/strict'
import { addAbortSignal, PassThrough, Readable } from 'node:stream'
import { setImmediate } from 'node:timers/promises'
import { Calls, MapCalls } from '../../../src/client/calls.ts'
import { Client } from '../../../src/client/client.ts'
import type { WatchOptions } from '../../../src/client/index.ts'
import { watchKeyChanges, type KeyChange } from '../../../src/client/watch.ts'
import type {
  ControlClient,
  ReconnectingWatchEvent,
  ReconnectingWatchOptions,
} from '../../../src/control/client/client.ts'
import { HearsayError } from '../../../src/errors.ts'
import { utf8 } from '../../harness/control.ts'
import * as view from '../../harness/entry-views.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'
import { turns } from '../../harness/turns.ts'

const ABSENT = { found: false, completeness: { state: 'complete' } }

describe('Node client: watch', () => {
  it('reports a change that is made while the existing keys are listed', async () => {
    const sibling = { value: utf8('v'), kind: 'register' }
    const entry = (key: string, cursor?: string): object => ({
      key: utf8(key),
      entry: { siblings: [sibling] },
      ...(cursor === undefined ? {} : { cursor }),
    })
    const told = [
      entry('there'),
      entry('changed', '1'),
      { notice: 'caught-up' },
      entry('later', '2'),
    ]
    async function* events(): AsyncGenerator<ReconnectingWatchEvent> {
      for (const event of told) yield event as ReconnectingWatchEvent
    }
    const control = { follow: () => Promise.resolve(events()) } as unknown as ControlClient
    const seen: string[] = []
    const options = { retryTimeoutMs: 0, signal: undefined }
    for await (const event of watchKeyChanges(control, utf8(''), options)) {
      const { key, isFirst } = event as KeyChange
      seen.push(`${Buffer.from(key).toString()} ${isFirst ? 'was there' : 'is a change'}`)
    }
    assert.deepEqual(seen, ['there was there', 'changed is a change', 'later is a change'])
  })
  it('looks up only the keys that are missing from a full resync', async () => {
    const sibling = { value: utf8('v'), kind: 'register' }
    const there = (key: string) => ({ key: utf8(key), entry: { siblings: [sibling] } })
    const notice = (name: string) => ({ notice: name })
    async function* events(): AsyncGenerator<ReconnectingWatchEvent> {
      for (const event of [there('a'), there('b'), notice('caught-up'), notice('anew')]) {
        yield event as ReconnectingWatchEvent
      }
      // It takes a moment until the next daemon has named its keys.
      for (let turn = 0; turn < 10; turn++) await setImmediate()
      for (const event of [there('a'), notice('caught-up')]) yield event as ReconnectingWatchEvent
      await new Promise(() => undefined)
    }
    const asked: string[] = []
    const control = {
      follow: () => Promise.resolve(events()),
      get: (key: Uint8Array) => {
        asked.push(Buffer.from(key).toString())
        return Promise.resolve(ABSENT)
      },
    } as unknown as ControlClient
    const options = { retryTimeoutMs: 0, signal: undefined }
    for await (const event of watchKeyChanges(control, utf8(''), options)) {
      const { key, value } = event as KeyChange
      if (value !== undefined) continue
      assert.equal(Buffer.from(key).toString(), 'b', 'told as deleted')
      break
    }
    assert.deepEqual(asked, ['b'])
  })

  it('reports the keys missing from a full resync as deleted, before it reports a consistent state', async () => {
    const there = (key: string) => ({ key: utf8(key), entry: view.entry(key, view.sibling('v')) })
    const checkpoint = { notice: 'checkpoint', order: 'kept' }
    const anew = [{ notice: 'anew' }, { notice: 'caught-up' }, checkpoint]
    const sent = [
      there('gone'),
      checkpoint,
      ...anew,
      there('back'),
      ...anew,
      there('back'),
      checkpoint,
    ]
    const control = {
      follow: async () => Readable.from(sent),
      get: async (key: Uint8Array) => ({ ...ABSENT, found: Buffer.from('back').equals(key) }),
    } as unknown as ControlClient
    const seen: string[] = []
    for await (const one of watchKeyChanges(control, utf8(''), {
      retryTimeoutMs: 0,
      signal: undefined,
    })) {
      seen.push('order' in one ? '=' : (one.value ? '+' : '-') + Buffer.from(one.key).toString())
    }
    assert.equal(seen.join(' '), '+gone = -gone = +back +back =')
  })
})

/** `a=1` is a value, `h:2:t` a hash with its size and token, `-a` a delete, and any other word a notice. */
function eventOf(word: string): object {
  if (word.startsWith('-')) return { key: utf8(word.slice(1)) }
  const [name = '', size, token] = word.split(':')
  if (token !== undefined) {
    const hash = view.sibling('', { kind: 'hash', size: Number(size) })
    return { key: utf8(name), entry: { ...view.entry(name, hash), token } }
  }
  const [key = '', value] = word.split('=')
  if (value === undefined) return { key: utf8(''), notice: word }
  return { key: utf8(key), entry: view.entry(key, view.sibling(value)) }
}

/** A program that watches, and a daemon whose answers the test gives. */
function watching(options: Pick<WatchOptions, 'changesOnly' | 'signal'> = {}) {
  const events = new PassThrough({ objectMode: true })
  const daemon = {
    follow: async (_prefix: Uint8Array, { signal }: ReconnectingWatchOptions) =>
      addAbortSignal(signal!, events),
    get: async (_key: Uint8Array) => ABSENT,
  }
  const map = new Client(
    new MapCalls(new Calls({ retryTimeoutMs: 0 }), daemon as unknown as ControlClient),
    '',
  )
  const seen: string[] = []
  const read = async (): Promise<void> => {
    for await (const { key, value, uncertain } of map.watch('', options)) {
      if (value === 'leave') break
      seen.push(value === undefined ? `-${key}` : `${key}=${value}${uncertain ? '?' : ''}`)
    }
  }
  read().then(
    () => seen.push('end'),
    (error: Error) => seen.push(error.message),
  )
  /** Returns what the program has seen since the last call. */
  async function send(words = ''): Promise<string> {
    for (const word of words.split(' ').filter(Boolean)) events.write(eventOf(word))
    await turns()
    return seen.splice(0).join(' ')
  }
  return { daemon, events, send }
}

describe('Node client: iterating a watch', () => {
  const time = useStoppedTime()
  const away = (): Promise<never> => Promise.reject(new HearsayError('NO_DAEMON', 'away'))

  for (const [title, sent, seen] of [
    [
      'yields a delete only for a key that it has yielded before',
      'a=1 caught-up -b -a -a',
      'a=1 -a',
    ],
    [
      'yields no spurious deletes when the daemon restarts',
      'a=1 caught-up waiting caught-up',
      'a=1',
    ],
    [
      'yields a delete for each key that is missing from a full resync',
      'a=1 b=1 caught-up anew b=2 caught-up',
      'a=1 b=1 b=2 -a',
    ],
    [
      'does not treat the keys missing from an interrupted resync as deleted',
      'a=1 caught-up anew waiting',
      'a=1',
    ],
  ] as const) {
    it(title, async () => assert.equal(await watching().send(`anew ${sent}`), seen))
  }

  it('with changesOnly omits the initial snapshot, but not a later resync', async () => {
    const { send } = watching({ changesOnly: true })
    assert.equal(await send('anew a=1 b=1 caught-up anew a=2 caught-up'), 'a=2 -b')
  })

  it('with changesOnly omits the untouched keys of a resync, also if they arrive after it', async () => {
    const { send } = watching({ changesOnly: true })
    assert.equal(await send('anew a=1 b=1 c=1 caught-up b=2'), 'b=2')
    assert.equal(await send('waiting anew a=1 b=2 c=2 d=1 caught-up'), 'c=2 d=1')
    const { daemon, send: sendToEmpty } = watching({ changesOnly: true })
    daemon.get = async () => ({ found: false, completeness: { state: 'syncing' } })
    assert.equal(await sendToEmpty('anew a=1 b=1 caught-up anew caught-up a=1 b=2'), 'b=2')
  })

  it('with changesOnly marks a collection of which a resync cannot tell whether it has changed', async () => {
    const { send } = watching({ changesOnly: true })
    await send('anew same:2:t less:2:t other:2:t caught-up')
    assert.equal(await send('anew same:2:t less:1:t other:2:u caught-up'), 'less= other=?')
    assert.equal(await send('same:2:u other:2:v'), 'same= other=')
  })

  it('with changesOnly throws if the first listing is interrupted', async () => {
    const { send } = watching({ changesOnly: true })
    assert.match(await send('anew a=1 waiting anew a=1 b=1 caught-up'), /^the watch .* cannot tell/)
  })

  it('reports a key as deleted only if it is missing from a fully synced replica', async () => {
    const { daemon, send } = watching()
    await send('anew early=1 late=1 copied=1 arriving=1 gone=1 caught-up')
    daemon.get = away
    assert.equal(await send('anew -early caught-up'), '-early')
    daemon.get = async () => ({ found: false, completeness: { state: 'syncing' } })
    time.tick(500)
    assert.equal(await send('-late copied=2'), '-late copied=2')
    const asked: string[] = []
    daemon.get = async (key) => {
      asked.push(Buffer.from(key).toString())
      return { ...ABSENT, found: asked.at(-1) === 'arriving' }
    }
    time.tick(500)
    assert.equal(await send(), '-gone')
    assert.equal(await send('caught-up'), '')
    assert.deepEqual(asked, ['arriving', 'gone'])
  })

  it('leaks no request or timer when the caller breaks out of the loop', async () => {
    const { daemon, events, send } = watching()
    daemon.get = away
    await send('a=1 anew caught-up')
    assert.equal(await send('b=leave'), 'end')
    assert.deepEqual({ open: !events.destroyed, timers: time.timers() }, { open: false, timers: 0 })
  })

  it("throws the error that ends the watch, but none for the caller's own abort signal", async () => {
    const stop = new AbortController()
    const [failed, stopped] = [watching(), watching({ signal: stop.signal })]
    await turns()
    failed.events.destroy(new Error('broken'))
    stop.abort()
    assert.deepEqual([await failed.send(), await stopped.send()], ['broken', 'end'])
  })

  it('ends on its abort signal, even while it is reading a key from a stopped daemon', async () => {
    const stop = new AbortController()
    const { daemon, send } = watching({ signal: stop.signal })
    daemon.get = away
    await send('a=1 anew caught-up')
    stop.abort()
    time.tick(100)
    assert.equal(await send(), 'end')
  })
})
