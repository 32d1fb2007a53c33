/** Parsing of requests from arbitrarily chunked bytes, within size limits. */
import assert from 'node:assert/strict'
import { ByteQuota } from '../../../src/core/memory/request-memory.ts'
import {
  ProtocolFault,
  RequestParser,
  UNAUTHENTICATED_LIMITS,
} from '../../../src/redis/resp/parser.ts'
import type { RequestLimits } from '../../../src/redis/resp/parser.ts'
import { encodeCommand } from '../../harness/redis.ts'
import { Seeded } from '../../harness/seeded.ts'

const LIMITS: RequestLimits = { arguments: 100, argumentBytes: 50, bytes: 10_000 }

function parse(...chunks: (string | Buffer)[]): string[][] {
  const budget = new ByteQuota(10_000)
  const parser = new RequestParser(() => LIMITS, budget)
  const commands: string[][] = []
  for (const chunk of chunks) {
    parser.feed(typeof chunk === 'string' ? Buffer.from(chunk, 'latin1') : chunk)
    for (let next = parser.next(); next; next = parser.next()) {
      const words = next.args.map((arg) => arg.toString('latin1'))
      commands.push(next.tooLarge === undefined ? words : [...words, `(${next.tooLarge})`])
    }
  }
  assert.equal(budget.taken, 0)
  return commands
}

describe('the parser of Redis commands', () => {
  it('parses multibulk and inline requests, however they are chunked', () => {
    const commands = [['SET', 'a', 'b\r\nc'], ['GET', ''], ['PING'], ['ECHO', '\0\xff $*']]
    const bytes = Buffer.concat([
      ...commands.map(encodeCommand),
      Buffer.from(
        "*0\r\n*-1\r\n\r\nget  \"a b\\x41\\n\" 'c\\'d\\'e'\r\nping voil\xc3\xa0\n",
        'latin1',
      ),
    ])
    const expected = [...commands, ['get', 'a bA\n', "c'd'e"], ['ping', 'voil\xc3\xa0']]
    assert.deepEqual(parse(bytes), expected)
    assert.deepEqual(parse(...Array.from(bytes, (byte) => Buffer.of(byte))), expected)
    const random = new Seeded(1)
    for (let round = 0; round < 100; round++) {
      const cut = Math.floor(random.float() * bytes.length)
      assert.deepEqual(parse(bytes.subarray(0, cut), bytes.subarray(cut)), expected)
    }
  })

  for (const [what, sent, fault] of [
    ['a non-numeric array length', '*a\r\n', 'invalid multibulk length'],
    ['an oversized array length', '*99999999999\r\n', 'invalid multibulk length'],
    ['a missing array length', '*\r\n', 'invalid multibulk length'],
    ['a CR without LF after the array length', '*1\rx', 'invalid multibulk length'],
    ['a space after the array length', '*1 \r\n', 'invalid multibulk length'],
    ['a negative bulk length', '*1\r\n$-1\r\n', 'invalid bulk length'],
    ['a non-numeric bulk length', '*1\r\n$1x\r\n', 'invalid bulk length'],
    ['an oversized bulk length', '*1\r\n$999999999999\r\n', 'invalid bulk length'],
    ['an array element that is not a bulk string', '*1\r\nPING\r\n', "expected '$', got 'P'"],
    ['an unclosed quote in an inline command', 'GET "a\r\n', 'unbalanced quotes in request'],
    ['text right after a closing quote', 'GET "a"b\r\n', 'unbalanced quotes in request'],
    ['an inline command of 70,000 bytes', 'x'.repeat(70_000), 'too big inline request'],
    ['an array length of 70,000 digits', `*${'1'.repeat(70_000)}`, 'too big mbulk count string'],
  ] as const) {
    it(`throws a protocol error for ${what}`, () => {
      assert.throws(
        () => parse(sent),
        (error) => error instanceof ProtocolFault && error.message === fault,
      )
    })
  }

  it('skips an oversized argument, and continues after it', () => {
    const large = encodeCommand(['SET', 'a', 'x'.repeat(51), 'b'])
    const next = encodeCommand(['PING'])
    assert.deepEqual(parse(Buffer.concat([large, next])), [['SET', 'a', 'b', '(51)'], ['PING']])
    assert.deepEqual(parse(large.subarray(0, 40), large.subarray(40), next), [
      ['SET', 'a', 'b', '(51)'],
      ['PING'],
    ])
  })

  it('enforces one memory budget across all clients', () => {
    const budget = new ByteQuota(450)
    const [one, two] = [0, 1].map(() => new RequestParser(() => LIMITS, budget))
    const command = encodeCommand(['SET', 'a', 'x'.repeat(50)])
    one!.feed(command.subarray(0, -10))
    assert.equal(one!.next(), undefined)
    two!.feed(command)
    assert.equal(two!.next()?.tooLarge, 1)
    one!.release()
    two!.feed(command)
    assert.equal(two!.next()?.tooLarge, undefined)
    assert.equal(budget.taken, 0)
  })

  it('counts per-argument overhead towards the size limit of a command', () => {
    const [words = []] = parse(encodeCommand(Array.from({ length: 100 }, () => 'x')))
    assert.equal(words.at(-1), '(1)')
    assert.ok(words.length < 100)
  })

  for (const [most, limits, sent, fault] of [
    [1024 ** 2, { ...LIMITS, arguments: Infinity }, (n) => `*${n}\r\n`, 'invalid multibulk length'],
    [512 * 1024 ** 2, LIMITS, (n) => `*1\r\n$${n}\r\n`, 'invalid bulk length'],
    [10, UNAUTHENTICATED_LIMITS, (n) => `*${n}\r\n`, 'unauthenticated multibulk length'],
    [16_384, UNAUTHENTICATED_LIMITS, (n) => `*1\r\n$${n}\r\n`, 'unauthenticated bulk length'],
    [65_536, LIMITS, (n) => `\n${'x'.repeat(n)}\n`, 'too big inline request'],
    [65_536, LIMITS, (n) => `*1\r\n$${'0'.repeat(n)}`, 'too big bulk count string'],
  ] satisfies [number, RequestLimits, (n: number) => string, string][]) {
    it(`throws "${fault}" only when the length exceeds ${most}`, () => {
      const read = (text: string): void => {
        const parser = new RequestParser(() => limits, new ByteQuota())
        parser.feed(Buffer.from(text))
        parser.next()
      }
      read(sent(most))
      assert.throws(() => read(sent(most + 1)), { message: fault })
    })
  }

  for (const [limit, limits, max] of [
    ['per-argument', { ...LIMITS, argumentBytes: 9 }, Infinity],
    ['per-command', { ...LIMITS, bytes: 9 }, Infinity],
    ['server-wide', LIMITS, 9],
  ] as const) {
    it(`accepts an argument exactly at the ${limit} size limit`, () => {
      const parser = new RequestParser(() => limits, new ByteQuota(max))
      parser.feed(Buffer.concat([encodeCommand(['123456789']), encodeCommand(['1234567890'])]))
      assert.deepEqual(parser.next(), { args: [Buffer.from('123456789')], tooLarge: undefined })
      assert.deepEqual(parser.next(), { args: [Buffer.alloc(0)], tooLarge: 10 })
    })
  }

  it('skips an oversized argument without reserving memory for it', () => {
    assert.deepEqual(parse(encodeCommand(['SET', 'x'.repeat(20_000), 'b'])), [
      ['SET', 'b', '(20000)'],
    ])
  })

  it('limits the total size of the arguments of a command', () => {
    const parser = new RequestParser(() => ({ ...LIMITS, argumentBytes: 6000 }), new ByteQuota())
    parser.feed(encodeCommand(['x'.repeat(6000), 'x'.repeat(5000)]))
    assert.equal(parser.next()?.tooLarge, 5000)
  })

  it('does not copy an argument that arrived in one chunk', () => {
    const parser = new RequestParser(() => LIMITS, new ByteQuota())
    for (const word of ['first', 'second']) {
      const { buffer } = Uint8Array.from(encodeCommand([word]))
      parser.feed(Buffer.from(buffer))
      assert.ok(parser.next()?.args[0]?.buffer === buffer, `the ${word} word was copied`)
    }
  })

  it('knows whether its input ends inside a command', () => {
    const complete = ['', 'PING\n', '*1\r\n$1\r\na\r\n']
    const atEnd = [...complete, 'PIN', '*1\r\n', '*1\r\n$1\r\na'].filter((text) => {
      const parser = new RequestParser(() => LIMITS, new ByteQuota())
      parser.feed(Buffer.from(text))
      parser.next()
      return parser.isAtEnd
    })
    assert.deepEqual(atEnd, complete)
  })

  it('parses quotes that begin mid-word, and the escapes of redis-cli', () => {
    assert.deepEqual(parse(' a"b c" "" "\\t\\"\\q" \'\\n\'\n'), [['ab c', '', '\t"q', '\\n']])
  })
})
