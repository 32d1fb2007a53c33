/** `hearsay/client`, used by a program on the machine of a daemon. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'

import { connect, HearsayError } from 'hearsay/client'
import type { Change, Client } from 'hearsay/client'
import { PROJECT_ROOT, until, useFleet } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'

const coded = (code: string) => (error: unknown) =>
  error instanceof HearsayError && error.code === code

describe('the lightweight Node client', () => {
  const fleet = useFleet()
  // After a failure, too: a watch waits for its daemon without end.
  afterEach(() => Seen.endAll())
  const open = ({ socket }: TestDaemon): Promise<Client> => connect({ socket })

  it('writes and reads text and bytes', async () => {
    const map = await open(await fleet().start())
    const { token } = await map.put('färbe/a', 'blau')
    assert.equal(await map.get('färbe/a', { after: token }), 'blau')
    assert.equal(await map.get('färbe/b'), undefined)
    const photo = Uint8Array.of(0, 255, 10, 200)
    await map.put('färbe/b', photo)
    assert.deepEqual(new Uint8Array((await map.get('färbe/b', { as: 'bytes' })) ?? []), photo)
    assert.deepEqual(await map.getAll('färbe/a'), ['blau'])
    assert.deepEqual(await map.getAll('none'), [])

    const listed = await all(map.list('färbe/'))
    assert.deepEqual(
      listed.map(({ key }) => key),
      ['färbe/a', 'färbe/b'],
    )
    assert.deepEqual(await all(map.list('färbe/', { limit: 1 })), [
      { key: 'färbe/a', value: 'blau' },
    ])
    const [last] = await all(map.list('', { after: 'färbe/a', as: 'bytes' }))
    assert.deepEqual(new Uint8Array(last?.value ?? []), photo)

    assert.equal(await map.delete('färbe/a'), true)
    assert.equal(await map.delete('färbe/a'), false)
    await map.put('lease', 'x', { ttlMs: 100 })
    await until('the value to expire', async () => (await map.get('lease')) === undefined)
  })

  it('supports counters, hashes and sets', async () => {
    const daemon = await fleet().start()
    const map = await open(daemon)
    assert.equal(await map.incr('k/likes'), 1)
    assert.equal(await map.incr('k/likes', 41n), 42)
    assert.equal(await map.get('k/likes'), '42')

    await map.hset('k/anna', { city: 'Bern', __proto__x: 'a', photo: Uint8Array.of(255) })
    assert.equal(await map.hget('k/anna', 'city'), 'Bern')
    assert.equal(await map.hget('k/anna', 'none'), undefined)
    assert.equal(await map.hincr('k/anna', 'logins', 2), 2)
    assert.equal(await map.hdel('k/anna', 'photo'), true)
    assert.equal(await map.hdel('k/anna', 'photo'), false)
    assert.deepEqual(await map.hgetall('k/anna'), { __proto__x: 'a', city: 'Bern', logins: '2' })
    assert.deepEqual(await map.hgetall('none'), {})

    assert.equal(await map.sadd('k/online', 'anna', 'ben'), 2)
    assert.equal(await map.sadd('k/online', 'anna', 'eva'), 1)
    assert.equal(await map.srem('k/online', 'ben', 'none'), 1)
    assert.deepEqual(await map.smembers('k/online'), ['anna', 'eva'])
    assert.deepEqual(await map.smembers('none'), [])
    assert.deepEqual(
      [await map.sismember('k/online', 'eva'), await map.sismember('k/online', 'ben')],
      [true, false],
    )

    await assert.rejects(map.get('k/anna'), coded('WRONG_KIND'))
    await assert.rejects(map.getAll('k/online'), coded('WRONG_KIND'))
    await assert.rejects(map.smembers('k/anna'), coded('WRONG_KIND'))
    const listed = await all(map.list('k/'))
    assert.deepEqual(listed, [
      { key: 'k/anna', value: '', kind: 'hash' },
      { key: 'k/likes', value: '42', kind: 'counter' },
      { key: 'k/online', value: '', kind: 'set' },
    ])
    const expiresAt = async (): Promise<number | undefined> => {
      const about = await daemon.client.kinds.about(Buffer.from('k/anna'))
      return about.found ? about.expiresAt : 0
    }
    assert.equal(await map.expire('k/anna', 600_000), true)
    assert.ok(((await expiresAt()) ?? 0) > Date.now())
    await map.persist('k/anna')
    assert.equal(await expiresAt(), undefined, 'it expires all the same')
    assert.equal(await map.expire('k/anna', 50), true)
    assert.equal(await map.expire('none', 50), false)
    await until('the hash to expire', async () => (await map.hget('k/anna', 'city')) === undefined)
  })

  it('applies a batch atomically', async () => {
    const map = await open(await fleet().start())
    await map.batch([
      { op: 'put', key: 'a', value: '1', ttlMs: 60_000 },
      { op: 'sadd', key: 'b', member: 'x' },
      { op: 'delete', key: 'none' },
    ])
    assert.equal(await map.get('a'), '1')
    const refused = map.batch([
      { op: 'put', key: 'a', value: '2' },
      { op: 'incr', key: 'b' },
    ])
    await assert.rejects(refused, coded('WRONG_KIND'))
    assert.equal(await map.get('a'), '1')
    assert.deepEqual(await map.batch([]), [])
    await map.put('f1', '1', { ttlMs: 60_000, fixed: true })
    await map.batch([{ op: 'put', key: 'f2', value: '1', ttlMs: 60_000, fixed: true }])
    await assert.rejects(map.expire('f1', 5_000), coded('FIXED_TTL'))
    await assert.rejects(map.incr('f2'), coded('FIXED_TTL'))
    await assert.rejects(map.put('f1', '1', { fixed: true }), /"fixed" needs a TTL/)
    const misspelt = { op: 'put', key: 'a', value: '2', ttl: 5 } as const
    await assert.rejects(map.batch([misspelt]), /unknown field "ttl"; did you mean "ttlMs"/)
    await assert.rejects(map.put('a', '2', { ttl: 5 } as object), coded('BAD_REQUEST'))
    assert.equal(await map.get('a'), '1')
  })

  it("rejects arguments that are not valid strings, and exposes the daemon's error codes", async () => {
    const map = await open(await fleet().start())
    const wrong = map as unknown as Record<string, (...args: unknown[]) => Promise<unknown>>
    await assert.rejects(
      async () => wrong['put']?.('a', undefined),
      /value must be .* not undefined/,
    )
    await assert.rejects(async () => wrong['get']?.(7), /key must be a string, not a number/)
    await assert.rejects(map.put('', 'x'), coded('EMPTY_KEY'))
    await assert.rejects(map.put('a', 'x', { wait: 1, timeoutMs: 10 }), coded('TOO_FEW_PEERS'))
    assert.equal(await map.get('a'), 'x')
    await assert.rejects(map.put('a', '😀'.slice(0, 1)), /the value has half a surrogate pair/)
    const ended = map.watch('', { signal: AbortSignal.abort() })
    assert.deepEqual(await all(ended), [])
  })

  it('finds the socket as the CLI does, and reports the paths that it tried', async () => {
    const daemon = await fleet().start()
    const program = `
      import { connect } from 'hearsay/client'
      const map = await connect().catch((error) => error)
      console.log(map.code ?? '', map.message ?? await map.get('a'))`
    const run = (env: Record<string, string>): string =>
      runProgram(program, { HOME: daemon.dir, ...env })
    await (await open(daemon)).put('a', 'found')
    assert.equal(run({ HEARSAY_SOCKET: daemon.socket }), ' found\n')
    assert.match(
      run({ HEARSAY_SOCKET: `${daemon.socket}x` }),
      /^NO_DAEMON .* Start hearsayd, or name its/,
    )
    await assert.rejects(connect({ socket: '' }), coded('BAD_ARGUMENT'))
  })

  it('survives daemon restarts: calls wait, and a watch resumes', async () => {
    const daemon = await fleet().start()
    // On a busy machine, a start takes longer than the default.
    const map = await connect({ socket: daemon.socket, retryTimeoutMs: 120_000 })
    await map.put('w/a', '1')
    await map.put('other', '1')
    const seen = new Seen(map)
    await seen.has('w/a=1')
    await daemon.stop()
    const written = map.put('w/b', '2')
    const read = map.get('w/a')
    await daemon.start()
    await written
    assert.equal(await read, '1')
    await map.delete('w/a')
    await seen.has('w/b=2', 'w/a gone')
    // If the daemon stopped before the watch had a cursor, a key comes again unchanged.
    assert.deepEqual([...new Set(seen.texts)], ['w/a=1', 'w/b=2', 'w/a gone'])
    await seen.end()
  })

  it('emits delete events for watched keys if the daemon restarts without its data', async () => {
    const daemon = await fleet().start()
    const map = await open(daemon)
    await map.put('w/a', '1')
    await map.put('w/b', '1')
    const seen = new Seen(map)
    await seen.has('w/a=1', 'w/b=1')
    await daemon.stop()
    renameSync(daemon.data, `${daemon.data}.old`)
    await daemon.start()
    await map.put('w/b', '2')
    await seen.has('w/a gone', 'w/b=2')
    await seen.end()
  })

  it('reports no false deletes in a watch while a daemon that restarted empty is still syncing', async () => {
    const [a, b] = (await fleet().startMany(2)) as [TestDaemon, TestDaemon]
    const map = await open(b)
    for (const key of ['w/a', 'w/b']) await map.put(key, '1', { wait: 1 })
    const seen = new Seen(map)
    await seen.has('w/a=1', 'w/b=1')
    await b.stop()
    rmSync(b.data, { recursive: true })
    await (await open(a)).delete('w/b')
    await a.stop()
    await b.start()
    // It is told after every key that b has.
    await map.put('w/c', '1')
    await seen.has('w/c=1')
    assert.equal((await b.client.ready()).ready, false)
    assert.deepEqual(seen.texts, ['w/a=1', 'w/b=1', 'w/c=1'])
    await a.start()
    await seen.has('w/b gone')
    assert.ok(!seen.texts.includes('w/a gone'))
    await seen.end()
  })

  it('can skip existing keys in a watch, and ends the watch on abort or when its loop exits', async () => {
    const map = await open(await fleet().start())
    await map.put('w/a', '1')
    const seen = new Seen(map, { changesOnly: true })
    // Only a change that the watch reports shows that the watch has begun.
    await until('a change', async () => {
      await map.put('w/b', '2')
      return seen.texts.includes('w/b=2')
    })
    assert.ok(!seen.texts.includes('w/a=1'))
    await seen.end()
    for await (const change of map.watch('w/')) {
      assert.deepEqual(change, { key: 'w/a', value: '1' })
      break
    }
  })

  it("loads none of the daemon's modules", () => {
    const dir = path.join(fleet().dir, 'coverage')
    mkdirSync(dir)
    runProgram("import 'hearsay/client'", { NODE_V8_COVERAGE: dir })
    const loaded = readdirSync(dir)
      .flatMap((name) => scriptsOf(path.join(dir, name)))
      .map((file) => path.relative(PROJECT_ROOT, file))
    rmSync(dir, { recursive: true })
    assert.ok(loaded.includes('dist/src/client/client.js'), loaded.join('\n'))
    // The one package is a file of 2 KiB. The files of other parts import none of their neighbours.
    const light =
      /^dist\/src\/(api|client|config|control|util)\/|^dist\/src\/[\w-]+\.js$|^dist\/src\/(core\/contract\/settings|roster\/limits|listeners\/socket-file|text\/addresses)\.js$|^node_modules\/leven\//
    const strange = loaded.filter((file) => !light.test(file))
    assert.deepEqual(strange, [])
    assert.ok(loaded.length <= 67, `${loaded.length} modules:\n${loaded.join('\n')}`)
  })
})

/** The files that a program has loaded, from what V8 wrote about it. */
function scriptsOf(coverage: string): string[] {
  const { result } = JSON.parse(readFileSync(coverage, 'utf8')) as { result: { url: string }[] }
  return result.filter(({ url }) => /^file:.*\.js$/.test(url)).map(({ url }) => fileURLToPath(url))
}

function runProgram(program: string, env: Record<string, string>): string {
  return execFileSync(process.execPath, ['--input-type=module', '--eval', program], {
    cwd: PROJECT_ROOT,
    env: { PATH: process.env['PATH'], ...env },
    encoding: 'utf8',
  })
}

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const result: T[] = []
  for await (const item of items) result.push(item)
  return result
}

/** What a watch of `w/` reports. */
class Seen {
  readonly texts: string[] = []
  readonly ended: Promise<void>
  static readonly #all = new Set<Seen>()
  readonly #abort = new AbortController()

  static async endAll(): Promise<void> {
    const all = [...Seen.#all]
    Seen.#all.clear()
    await Promise.all(all.map((seen) => seen.end()))
  }

  constructor(map: Client, options: { changesOnly?: boolean } = {}) {
    Seen.#all.add(this)
    this.ended = this.#read(map.watch('w/', { ...options, signal: this.#abort.signal }))
  }

  /** An error of the watch is an error of the test too. */
  end(): Promise<void> {
    this.#abort.abort()
    return this.ended
  }

  async has(...texts: string[]): Promise<void> {
    await until(`the watch to tell ${texts.join(', ')}`, () =>
      texts.every((text) => this.texts.includes(text)),
    )
  }

  async #read(changes: AsyncIterable<Change>): Promise<void> {
    for await (const { key, value } of changes) {
      this.texts.push(value === undefined ? `${key} gone` : `${key}=${value}`)
    }
  }
}
