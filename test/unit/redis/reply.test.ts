/** The encoding of each reply type in RESP2 and RESP3. */
import assert from 'node:assert/strict'
import { Failure, OK, Output, aggregateReply, multiReply } from '../../../src/redis/resp/reply.ts'
import type { Protocol, Reply } from '../../../src/redis/resp/reply.ts'
import { Seeded } from '../../harness/seeded.ts'

function written(reply: Reply, protocol: Protocol): string {
  const output = new Output()
  output.add(reply, protocol)
  return Buffer.concat(output.take()).toString('latin1')
}

describe('the Redis reply encoder', () => {
  const cases: [string, Reply, string, string][] = [
    ['a null', null, '$-1\r\n', '_\r\n'],
    ['a null array', aggregateReply('none', []), '*-1\r\n', '_\r\n'],
    [
      'a dictionary',
      aggregateReply('map', ['a', 1]),
      '*2\r\n$1\r\na\r\n:1\r\n',
      '%1\r\n$1\r\na\r\n:1\r\n',
    ],
    ['a set', aggregateReply('set', ['a']), '*1\r\n$1\r\na\r\n', '~1\r\n$1\r\na\r\n'],
    [
      'a list of pairs',
      aggregateReply('pairs', ['a', 'b']),
      '*2\r\n$1\r\na\r\n$1\r\nb\r\n',
      '*1\r\n*2\r\n$1\r\na\r\n$1\r\nb\r\n',
    ],
    ['a push message', aggregateReply('push', ['a']), '*1\r\n$1\r\na\r\n', '>1\r\n$1\r\na\r\n'],
    ['a verbatim string', aggregateReply('text', ['ab']), '$2\r\nab\r\n', '=6\r\ntxt:ab\r\n'],
    ['a simple string', OK, '+OK\r\n', '+OK\r\n'],
    [
      'an error that contains a line break',
      new Failure('ERR a\r\nb'),
      '-ERR a  b\r\n',
      '-ERR a  b\r\n',
    ],
    [
      'replies that are pinned to RESP3 identically',
      multiReply(3, [null, 1]),
      '_\r\n:1\r\n',
      '_\r\n:1\r\n',
    ],
    [
      'an array of a bigint and a binary string',
      [1n, 'x\xff'],
      '*2\r\n:1\r\n$2\r\nx\xff\r\n',
      '*2\r\n:1\r\n$2\r\nx\xff\r\n',
    ],
  ]
  for (const [what, reply, two, three] of cases) {
    it(`encodes ${what} in RESP2 and RESP3`, () => {
      assert.equal(written(reply, 2), two)
      assert.equal(written(reply, 3), three)
    })
  }

  it('does not mix the replies of several connections', () => {
    const outputs = [new Output(), new Output()]
    const expected = ['', '']
    const random = new Seeded(2)
    for (let round = 0; round < 300; round++) {
      const which = round % 2
      const text = String(round % 10).repeat(Math.floor(random.float() * 6000))
      outputs[which]!.add(text, 2)
      expected[which] += `$${text.length}\r\n${text}\r\n`
    }
    const found = outputs.map((output) => Buffer.concat(output.take()).toString('latin1'))
    assert.deepEqual(found, expected)
  })

  it('encodes bulk strings of any size', () => {
    for (const length of [0, 1, 9, 10, 99, 100, 1000, 1234, 4096, 4097, 70_000]) {
      const text = 'x'.repeat(length)
      assert.equal(written(Buffer.from(text), 2), `$${length}\r\n${text}\r\n`)
      assert.equal(written([text], 2), `*1\r\n$${length}\r\n${text}\r\n`)
    }
  })

  it('keeps a reply intact across two pooled output buffers', () => {
    // Each reply has 11 bytes, so the memory ends inside one.
    const values = Array.from({ length: 12_000 }, () => Buffer.from('hello'))
    assert.ok(
      written(values, 2) === `*12000\r\n${'$5\r\nhello\r\n'.repeat(12_000)}`,
      'a value is damaged',
    )
  })

  it('coalesces small values, and does not copy a large value', () => {
    const output = new Output()
    const large = Buffer.alloc(5000)
    output.add([...Array.from({ length: 50 }, () => ['text', Buffer.from('bytes')]), large], 2)
    const pieces = output.take()
    assert.ok(pieces.includes(large), 'the large value was copied')
    assert.ok(pieces.length <= 4, `${pieces.length} pieces`)
    assert.deepEqual(output.take(), [])
  })

  it('buffers and measures the replies of each connection separately', () => {
    const [one, two] = [new Output(), new Output()]
    one.add(1, 2)
    two.add(1000, 2)
    assert.deepEqual([one.bytes, two.bytes], [4, 7])
    assert.equal(one.take().join(''), ':1\r\n')
    assert.deepEqual([one.bytes, two.bytes], [0, 7])
  })
})
