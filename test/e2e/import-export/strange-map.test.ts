/**
 * `hearsay import` restores whatever `hearsay export` writes, including pathological keys and
 * values.
 */
import assert from 'node:assert/strict'
import { readFileSync, statSync } from 'node:fs'
import type { Mutation } from '../../../src/api/daemon.ts'
import { Home } from '../../harness/cli.ts'
import { converged, linked, useFleet } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'

const MiB = 1024 * 1024
const SIBLINGS_MAX = 64
const CROWDED = 'crowded'

const byte = (...all: number[]) => Uint8Array.from(all)
const ALL_BYTES = Uint8Array.from({ length: 256 }, (_, n) => n)

const KEYS: (string | Uint8Array)[] = [
  byte(0),
  byte(0xff),
  new Uint8Array(1024).fill(0x22),
  new Uint8Array(1024).fill(0xfe),
  'é'.repeat(512),
  // One character, two forms.
  'caf\u00e9',
  'cafe\u0301',
  // Half a surrogate pair, as some programs write it.
  byte(0xed, 0xa0, 0x80),
  '\ufeffmark',
  'line\n',
  'line\r\n',
  'line\u2028',
  ' ',
  '__proto__',
  'siblings',
  '{"key":"a","siblings":[]}',
  '"siblings":[',
  'key,value',
  '# comment',
  'A=1',
  '--help',
  '../../etc',
  '%41',
]
const VALUES: (string | Uint8Array)[] = [
  '',
  ALL_BYTES,
  'aGVsbG8=',
  '{"value":"a"}',
  '\r\n\t',
  '\ufeff',
  byte(0x1f, 0x8b, 8),
]

const bytesOf = (one: string | Uint8Array) => (typeof one === 'string' ? Buffer.from(one) : one)

describe('export, then import', () => {
  const fleet = useFleet()
  let home: Home
  before(() => (home = new Home()))
  after(() => home.close())

  async function write(daemon: TestDaemon, mutations: Mutation[]): Promise<void> {
    for await (const answer of daemon.client.write(mutations))
      assert('written' in answer, String('error' in answer && answer.error))
  }

  /** Concurrent values: none of them has seen another. */
  async function writeApart(
    daemon: TestDaemon,
    name: string,
    values: Uint8Array[],
    expiresAt?: number,
  ): Promise<void> {
    const key = bytesOf(name)
    const { token } = await daemon.client.delete(key)
    const expiry = expiresAt === undefined ? {} : { expiresAt }
    await write(
      daemon,
      values.map((value) => ({ op: 'put', key, value, token, ...expiry })),
    )
  }

  /** What the map holds, without who wrote it and when. */
  async function exported(daemon: TestDaemon, name: string): Promise<string[]> {
    await home.ok('--socket', daemon.socket, 'export', home.path(name))
    // The readline of Node would also split at U+2028.
    const lines = readFileSync(home.path(name), 'utf8').split('\n').slice(0, -1)
    return lines.map((line) =>
      line.replaceAll(/,"kind":"register","time":\{.*?"writer":"[^"]*"/g, ''),
    )
  }

  it('reproduces a map of pathological keys, values and siblings', async () => {
    const networkKey = fleet().networkKey().file
    const own = { settings: { networkKey } }
    const [a, b] = [await fleet().embed(own), await fleet().embed(own)]
    const later = Date.now() + 3_600_000
    await write(
      a,
      KEYS.map((key, n) => ({
        op: 'put',
        key: bytesOf(key),
        value: bytesOf(VALUES[n % VALUES.length]!),
        ...(n % 3 === 0 ? { expiresAt: n % 2 === 0 ? later : 2 ** 48 - 1 } : {}),
      })),
    )
    // Each daemon takes as many concurrent values as it allows; together they hold twice as many.
    const small = Array.from({ length: SIBLINGS_MAX }, (_, n) => bytesOf(`value ${n % 60}`))
    await writeApart(a, CROWDED, small)
    await writeApart(b, CROWDED, small, later)
    // The longest form of the largest value, and more, in one line.
    const large = [new Uint8Array(16 * MiB).fill(0x22), new Uint8Array(MiB).fill(0xff)]
    await writeApart(a, 'large', [...large, new Uint8Array(0)])
    await a.client.connect(b.bootstrap)
    await linked([a, b])
    await converged([a, b])

    const before = await exported(a, 'before')
    assert(statSync(home.path('before')).size > 33 * MiB)
    assert.equal(before.length, KEYS.length + 2)
    const crowded = before.find((line) => line.includes(`"key":"${CROWDED}"`))
    assert.equal(crowded?.match(/"value":/g)?.length, 2 * SIBLINGS_MAX)

    const empty = await fleet().embed({ settings: { limits: { siblings: 2 } } })
    await home.ok('--socket', empty.socket, 'import', home.path('before'))
    const after = await exported(empty, 'after')
    for (const [n, line] of before.entries()) {
      assert(line === after[n], `${line.slice(0, 500)}\nbecame\n${after[n]?.slice(0, 500)}`)
    }
    assert.equal(after.length, before.length)

    // Again, over what is there: the same map, and not twice as many values.
    await home.ok('--socket', empty.socket, 'import', home.path('before'))
    assert.deepEqual(await exported(empty, 'again'), after)
  })
})
