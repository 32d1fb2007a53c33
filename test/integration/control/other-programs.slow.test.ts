/** What ordinary HTTP clients use: pages in JSON, Server-Sent Events, and a generated client. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { on } from 'node:events'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { build } from 'esbuild'
import { EventSource } from 'eventsource'
import { generate } from 'openapi-typescript-codegen'
import type { DaemonConfig, Operation } from '../../../src/index.ts'
import { rawRequest, utf8 } from '../../harness/control.ts'
import { freePort, PROJECT_ROOT } from '../../harness/daemons.ts'
import { describeEachMap } from '../../harness/each-map.ts'
import type { ServedMap } from '../../harness/each-map.ts'
import { MapFleet } from '../../harness/map-fleet.ts'

const TOKEN = 't'.repeat(40)
const authorization = `Bearer ${TOKEN}`

interface Page {
  items: object[]
  count: number
  scanned: number
  next?: string
}

/** It is compiled against the generated types, so it also shows that they are usable. */
const PROGRAM = `
import { ApiError, Hearsay } from './generated/index'
import type { ErrorBody } from './generated/index'

export async function run(BASE: string, TOKEN: string) {
  const api = new Hearsay({ BASE, TOKEN }).default
  const map = 'orders'
  for (const key of ['made/a', 'made/b c', 'made/ü'])
    await api.putKeyInMap({ map, key, requestBody: new Blob([key.toUpperCase()]) })
  const pages: (string | undefined)[][] = []
  let cursor: string | undefined
  do {
    const page = await api.getPageInMap({ map, prefix: 'made/', values: true, limit: 2, cursor })
    pages.push(page.items.map((item) => ('token' in item ? item.value : item.folder)))
    cursor = page.next
  } while (cursor !== undefined)
  const error = await api.getKeyInMap({ map, key: 'absent' }).catch((thrown: ApiError) => thrown)
  return { pages, error: error instanceof ApiError && [error.status, (error.body as ErrorBody).code] }
}`

const put = (key: string, value = 'v'): Operation => ({
  op: 'put',
  key: utf8(key),
  value: utf8(value),
})

/** Settings for an HTTP port on which `TOKEN` may write this map. */
async function withPort(fleet: MapFleet, map: string): Promise<Partial<DaemonConfig>> {
  const file = fleet.path('token')
  writeFileSync(file, TOKEN, { mode: 0o600 })
  const listen = `127.0.0.1:${await freePort()}`
  return { http: { listen, tokens: [{ file, map, access: 'write' }] } }
}

async function pagesAt(socketPath: string, target: string): Promise<Page[]> {
  const pages: Page[] = []
  for (let cursor: string | undefined = ''; cursor !== undefined; cursor = pages.at(-1)!.next) {
    const { status, headers, body } = await rawRequest(
      socketPath,
      'GET',
      `${target}&cursor=${cursor}`,
    )
    assert.equal(status, 200, String(body))
    assert.match(headers['content-type']!, /^application\/json/)
    assert.ok(pages.push(JSON.parse(String(body)) as Page) < 20, 'the pages do not end')
  }
  return pages
}

describeEachMap('the control API for third-party clients', ordinaryClients, { settings: withPort })

function ordinaryClients(served: ServedMap): void {
  const raw = (target: string) => served.raw('GET', target)
  let url: string
  before(async () => (url = (await served.daemon.status()).http!.url))

  describe('supports pagination:', () => {
    const pagesOf = (target: string) => pagesAt(served.socketPath, target)

    before(async () => {
      await served.map.write([
        ...['p/a', 'p/d/1', 'p/d/2', 'p/e/1', 'p/line\nfeed'].map((key) => put(key, 'a\n"b"')),
        put('p/large', 'x'.repeat(100_000)),
        { op: 'put', key: Buffer.from('p/\xff', 'latin1'), value: Buffer.from([0xfe]) },
        ...['p/b', 'p/d/h', 'p/z'].map((key): Operation => {
          return { op: 'hset', key: utf8(key), field: utf8('f'), value: utf8('1') }
        }),
      ])
    })

    it('the pages add up to the unpaginated listing, for any query and page size', async () => {
      const queries = ['values=true&fields=true', 'reverse=true', 'delimiter=/', 'after=p/d/1']
      queries.push('delimiter=/&reverse=true', 'where=f=1&delimiter=/', 'from=p/d&before=p/l')
      for (const query of queries) {
        const lines = String((await raw(`/v1/keys?prefix=p/&${query}`)).body)
          .trim()
          .split('\n')
        const items = lines
          .map((line) => JSON.parse(line) as object)
          .filter((one) => !('scanned' in one))
        for (const limit of [1, 3, 100]) {
          const pages = await pagesOf(`/v1/page?prefix=p/&${query}&limit=${limit}`)
          assert.deepEqual(
            pages.flatMap((page) => page.items),
            items,
            `${query}, ${limit}`,
          )
          if (!query.includes('where')) assert.equal(pages.length, Math.ceil(items.length / limit))
        }
      }
    })

    it('a page has default item and byte limits, but count=true counts all keys', async () => {
      await served.map.write(Array.from({ length: 1001 }, (_, n) => put(`many/${n}`)))
      for (const key of 'abc') await served.map.write([put(`huge/${key}`, 'x'.repeat(3_000_000))])
      const sizes = async (query: string) =>
        (await pagesOf(`/v1/page?${query}`)).map(({ items }) => items.length)
      assert.deepEqual(await sizes('prefix=many/'), [1000, 1])
      assert.deepEqual(await sizes('prefix=huge/&values=true'), [2, 1])
      assert.deepEqual(await sizes('prefix=none/'), [0])
      assert.deepEqual(await pagesOf('/v1/page?prefix=many/&count=true'), [
        { items: [], count: 1001, scanned: 1001 },
      ])
    })

    it('the server rejects a cursor that it did not issue', async () => {
      for (const cursor of ['p/a', 'YWJj', 'L2E%3D']) {
        const { status, body } = await raw(`/v1/page?cursor=${cursor}`)
        assert.match(`${status} ${String(body)}`, /^400 .*cursor: expected/)
      }
    })
  })

  describe('supports watches:', () => {
    const sources: EventSource[] = []
    afterEach(() => {
      for (const source of sources.splice(0)) source.close()
    })

    /** `reconnecting` runs before each request but the first. */
    function watch(query: string, reconnecting = (): Promise<unknown> => Promise.resolve()) {
      let requests = 0
      const source = new EventSource(`${url}/v1/watch?${query}`, {
        async fetch(input, init) {
          if (requests++ > 0) await reconnecting()
          return fetch(input, { ...init, headers: { ...init.headers, authorization } })
        },
      })
      sources.push(source)
      const all = new EventTarget()
      for (const name of ['message', 'anew', 'caught-up', 'failure']) {
        source.addEventListener(name, ({ data }) => {
          const { key, code } = JSON.parse(data as string) as { key?: string; code?: string }
          all.dispatchEvent(new MessageEvent('event', { data: `${name} ${key ?? code}`.trim() }))
        })
      }
      const events = on(all, 'event')
      return async (...expected: string[]): Promise<void> => {
        for (const one of expected) assert.equal((await events.next()).value![0].data, one)
      }
    }

    /** The start of a stream, up to its first caught-up. */
    async function begin(target: string, headers: Record<string, string>): Promise<string> {
      const answer = await fetch(url + target, { headers: { authorization, ...headers } })
      let text = `${answer.headers.get('content-type')}\n`
      for await (const chunk of answer.body!.pipeThrough(new TextDecoderStream())) {
        text += chunk
        if (/"caught-up".*\n/.test(text)) break
      }
      return text
    }

    it('the response is NDJSON unless the client accepts only server-sent events', async () => {
      for (const accept of ['*/*', 'application/json', 'text/event-stream, */*']) {
        const text = await begin('/v1/watch?after=now', { accept, 'last-event-id': 'anew' })
        assert.match(text, /^application\/x-ndjson\n\n\{"key":"",.*"caught-up"\}\n$/)
      }
    })

    it('resuming during the initial listing resends every key', async () => {
      await served.map.write([put('first/a')])
      const accept = 'text/event-stream'
      const first = await begin('/v1/watch?prefix=first/&after=', { accept })
      const id = /^id: (.+)$/m.exec(first)![1]!
      const again = await begin('/v1/watch?prefix=first/', { accept, 'last-event-id': id })
      assert.match(
        again,
        /^text\/event-stream.*\n:\n\nevent: anew\n[^]*\n\ndata: \{"key":"first\/a"/,
      )
    })

    it('a client that resumes with Last-Event-ID after a restart misses nothing', async () => {
      await served.map.write([put('sse/old')])
      let restarted: Promise<unknown>
      const [fromNow, withAll] = ['', '&after='].map((after) =>
        watch(`prefix=sse/${after}`, () => restarted),
      )
      await fromNow!('caught-up')
      await withAll!('anew', 'message sse/old', 'caught-up')
      await served.map.write([put('sse/a', 'two\n\nlines')])
      for (const expect of [fromNow!, withAll!]) await expect('message sse/a')
      restarted = served.restart().then(() => served.map.write([put('sse/missed')]))
      await restarted
      for (const expect of [fromNow!, withAll!])
        await expect('failure STOPPING', 'message sse/missed', 'caught-up')
    })
  })
}

describe('control API: third-party clients of named maps', () => {
  const fleet = new MapFleet()
  const socketPath = (): string => fleet.path('hub', 'hearsay.sock')
  let url: string

  before(async () => {
    const hub = await fleet.found(await withPort(fleet, 'orders'))
    url = (await hub.status()).http!.url
    for (const name of ['orders', 'pump-2', 'pump-10', 'pump-3'])
      await fleet.admin.createMap({ name })
    for (const map of ['pump-2', 'pump-3']) await fleet.hub.map(map).write([put('p/1'), put('p/2')])
  })
  after(() => fleet.end())

  it('page through all maps that match a pattern', async () => {
    for (const limit of [1, 2, 3]) {
      const pages = await pagesAt(socketPath(), `/v1/maps/pump-*/page?limit=${limit}`)
      const items = pages.flatMap((page) => page.items) as { map: string; key: string }[]
      assert.deepEqual(
        items.map(({ map, key }) => `${map} ${key}`),
        ['pump-2 p/1', 'pump-2 p/2', 'pump-3 p/1', 'pump-3 p/2'],
      )
      assert.equal(pages[0]!.count, limit)
    }
  })

  it('can write, paginate and read errors with code generated from OpenAPI', async () => {
    const description = await fleet.client('hub').openapi()
    const [output, program, outfile] = ['generated', 'program.ts', 'program.mjs'].map((name) =>
      fleet.path(name),
    ) as [string, string, string]
    await generate({ input: description, output, clientName: 'Hearsay', useOptions: true })
    writeFileSync(program, PROGRAM)
    const tsc = path.join(PROJECT_ROOT, 'node_modules/.bin/tsc')
    const flags = ['--noEmit', '--strict', '--module', 'preserve']
    await promisify(execFile)(process.execPath, [tsc, ...flags, program], { cwd: fleet.path() })
    await build({ entryPoints: [program], bundle: true, format: 'esm', outfile })
    const { run } = (await import(pathToFileURL(outfile).href)) as {
      run: (url: string, token: string) => Promise<unknown>
    }
    assert.deepEqual(await run(url, TOKEN), {
      pages: [['MADE/A', 'MADE/B C'], ['MADE/Ü']],
      error: [404, 'NOT_FOUND'],
    })
  })
})
