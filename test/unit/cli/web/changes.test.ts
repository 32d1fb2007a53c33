/** How the server of `hearsay web` batches changes for the page. */
import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'

import type { Changes } from '../../../../src/api/web-ui.ts'
import { streamChanges } from '../../../../src/cli/web/changes.ts'
import type {
  ControlClient,
  ReconnectingWatchOptions,
} from '../../../../src/control/client/client.ts'
import { useStoppedTime } from '../../../harness/stopped-time.ts'

describe('the change feed of the web UI', () => {
  const { pass } = useStoppedTime(0)
  let watch: PassThrough
  let page: AbortController
  let told: (Changes | string)[]

  function begin(): AsyncGenerator<string> {
    const events = (watch = new PassThrough({ objectMode: true }))
    page = new AbortController()
    const follow = (_prefix: Uint8Array, { signal }: ReconnectingWatchOptions) => {
      signal?.addEventListener('abort', () => events.end())
      return Promise.resolve(events)
    }
    return streamChanges({ follow } as unknown as ControlClient, new Uint8Array(), page.signal)
  }

  async function read(into: typeof told): Promise<void> {
    try {
      for await (const line of begin()) into.push(JSON.parse(line) as Changes)
      into.push('ended')
    } catch (error) {
      into.push(String(error))
    }
  }

  async function toldIn(ms: number): Promise<typeof told> {
    await pass(ms)
    return told.splice(0)
  }

  function change(...keys: string[]): void {
    for (const key of keys) watch.write({ key: Buffer.from(key) })
  }

  beforeEach(async () => {
    told = []
    void read(told)
    assert.deepEqual(
      await toldIn(0),
      [{ keys: [] }],
      'the page must learn that the watch has begun',
    )
  })
  afterEach(() => page.abort())

  it('sends a batch of deduplicated keys four times a second', async () => {
    change('a', 'b c', 'a')
    assert.deepEqual(await toldIn(249), [])
    assert.deepEqual(await toldIn(1), [{ keys: ['a', 'b%20c'] }])
  })

  it('lists at most 200 keys in a batch, and flags the overflow', async () => {
    const keys = Array.from({ length: 200 }, (_, i) => `k${i}`)
    change(...keys, 'extra')
    assert.deepEqual(await toldIn(250), [{ keys, more: true }])
    change('a')
    assert.deepEqual(await toldIn(250), [{ keys: ['a'] }])
  })

  it('sends an empty batch as a heartbeat after five idle seconds', async () => {
    assert.deepEqual(await toldIn(5_000), [])
    assert.deepEqual(await toldIn(500), [{ keys: [] }])
  })

  it('reports once that the daemon has stopped, and once that it is back', async () => {
    const after = (notice: string) => {
      watch.write({ key: new Uint8Array(), notice })
      return toldIn(500)
    }
    assert.deepEqual(await after('caught-up'), [])
    assert.deepEqual(await after('waiting'), [{ keys: [], notice: 'waiting' }])
    assert.deepEqual(await after('anew'), [{ keys: [], notice: 'back' }])
    assert.deepEqual(await after('caught-up'), [])
  })

  it('ends at once when the page is closed', async () => {
    page.abort()
    assert.deepEqual(await toldIn(0), ['ended'])
  })

  it('fails with the error of the watch', async () => {
    watch.destroy(new Error('overflow'))
    assert.deepEqual(await toldIn(0), ['Error: overflow'])
  })

  it('holds a watch error until a slow consumer requests the next batch', async () => {
    page.abort()
    const changes = begin()
    await changes.next()
    watch.destroy(new Error('overflow'))
    await pass(1_000)
    await assert.rejects(changes.next(), /overflow/)
  })

  it('closes the watch when the consumer stops iterating', async () => {
    page.abort()
    const changes = begin()
    await changes.next()
    await changes.return(undefined)
    assert.ok(watch.writableEnded, 'the watch is still open')
  })
})
