/** What readers that stop in the middle of a large value cost, and what they get when they go on. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { get, type IncomingMessage } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { RequestMemoryBudget } from '../../../src/core/memory/request-memory.ts'
import { silent, utf8 } from '../../harness/control.ts'
import { clear, describeOneMap } from '../../harness/each-map.ts'
import { liveBytes } from '../../harness/live-memory.ts'
import { until } from '../../harness/waits.ts'

const MiB = 1024 * 1024

describeOneMap('control API: slow readers of large values', (served) => {
  const opened: IncomingMessage[] = []
  /** A response of which nothing is read yet. */
  const open = (path: string, { socketPath } = served as { socketPath: string }) =>
    new Promise<IncomingMessage>((resolve, reject) => {
      get({ socketPath, path, agent: false }, (answer) => {
        opened.push(answer.on('error', () => undefined))
        resolve(answer)
      }).on('error', reject)
    })
  const openMany = (count: number, path: string) =>
    Promise.all(Array.from({ length: count }, () => open(path)))
  const haveBegun = (answers: IncomingMessage[]) =>
    until('all have begun', () => answers.every(({ readableLength }) => readableLength > 100))
  const setField = (key: string, value: Uint8Array) =>
    served.raw('POST', '/v1/write', {
      body: `${JSON.stringify({ op: 'hset', key, field: 'f', valueBase64: Buffer.from(value).toString('base64') })}\n`,
    })

  beforeEach(() => clear(served))
  afterEach(() => {
    for (const answer of opened.splice(0)) answer.destroy()
  })

  it('watchers hold no copy of a value', async () => {
    const watchers = await openMany(20, '/v1/watch')
    const before = liveBytes()
    await served.map.put(utf8('k'), Buffer.alloc(4 * MiB, 'v'))
    await haveBegun(watchers)
    assert.ok(liveBytes() - before < 24 * MiB)
  })

  for (const path of [
    'keys/k',
    'keys/k?all=true',
    'keys?values=true',
    'page?values=true',
    'export?prefix=k',
    'keys/h',
    'keys/h?all=true&parts=fields',
    'keys?prefix=h&fields=true',
    'export?prefix=h',
  ]) {
    it(`readers of ${path} hold no copy of a value, and get all of it`, async () => {
      const value = Buffer.alloc(4 * MiB, 'v')
      await served.map.put(utf8('k'), value)
      await setField('h', value)
      const before = liveBytes()
      const readers = await openMany(10, `/v1/${path}`)
      await haveBegun(readers)
      assert.ok(liveBytes() - before < 16 * MiB)
      const body = await buffer(readers[0]!)
      assert.ok(body.includes(value))
      if (path !== 'keys/k') for (const line of String(body).trim().split('\n')) JSON.parse(line)
    })
  }

  it('get the same text or base64 wherever the slices of a value end', async () => {
    for (const shift of ['', 'x', 'xx', 'xxx']) {
      const text = shift + '😀"é\\\n€'.repeat(30_000)
      const binary = Buffer.from(`${text}\0`)
      for (const [value, expected] of [
        [utf8(text), { value: text }],
        [binary, { valueBase64: binary.toString('base64') }],
      ] as const) {
        await served.map.put(utf8('"value":"'), value)
        const { body } = await served.raw('GET', '/v1/keys?values=true')
        const line = JSON.parse(String(body)) as object
        assert.deepEqual(line, { ...line, ...expected, key: '"value":"' })
      }
    }
  })

  for (const path of ['keys/KEY', 'export?prefix=KEY', 'watch?prefix=KEY&after=']) {
    it(`readers of ${path} are disconnected only if overwritten values do not fit`, async () => {
      const budget = new RequestMemoryBudget()
      budget.setFreeMemoryProbe(() => ({ heap: Infinity, all: 20 * MiB }))
      const warnings: unknown[] = []
      const log = { ...silent, warn: (...line: unknown[]) => void warnings.push(line[1]) }
      const socket = await served.listen({ memory: budget, log })
      const stall = async (key: string) => {
        const value = utf8(randomBytes(2 * MiB).toString('hex'))
        await served.map.put(utf8(key), value)
        const target = `/v1/${path.replace('KEY', key)}`
        const readers = [await open(target, socket), await open(target, socket)]
        await haveBegun(readers)
        return { value, readers }
      }
      const hasAll = async (reader: IncomingMessage, value: Uint8Array) => {
        let text = ''
        for await (const chunk of reader) {
          text += String(chunk)
          if (text.length > value.length && text.endsWith('\n')) break
        }
        assert.ok(text.includes(String(value)))
      }
      const [stored, kept, dropped] = [await stall('a'), await stall('b'), await stall('c')]
      await served.map.delete(utf8('b'))
      await until('the deleted value counts', () => budget.freeHeap < 17 * MiB)
      await served.map.put(utf8('c'), utf8('new'))
      await until('readers are disconnected', () => warnings.length > 0)
      assert.match(String(warnings[0]), /disconnected: .* limits\.memory/)
      for (const reader of dropped.readers) await assert.rejects(buffer(reader))
      for (const { readers, value } of [stored, kept])
        for (const reader of readers) await hasAll(reader, value)
      await until('the memory is released', () => budget.freeHeap === 20 * MiB)
    })
  }
})
