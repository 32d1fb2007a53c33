/** protons-runtime 7.1.2 writes a bigint from 2^31 to 2^32 wrongly. So each 64-bit field is compared with varints made here. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import {
  decodeCounterState,
  encodeCounterState,
} from '../../../../src/core/data-types/counter/shard-codec.ts'
import { NO_SHARDS, shardId } from '../../../../src/core/data-types/counter/shards.ts'
import * as messages from '../../../../src/core/wire/messages.ts'

interface Codec {
  encode(fields: object): Uint8Array
  decode(bytes: Uint8Array): Record<string, unknown>
}

const PROTO = readFileSync(
  new URL('../../../../../src/core/wire/messages.proto', import.meta.url),
  'utf8',
)
/** Each message begins on a line of its own, so it is the text up to the next one. */
const FIELDS = PROTO.split(/^message /m).flatMap((text) =>
  Array.from(text.matchAll(/^ +(?:(\w+) )?(\w+64) (\w+) = (\d+)(.*);/gm), (match) => ({
    message: text.split(' ')[0]!,
    type: `${match[1] === 'repeated' ? 'repeated ' : ''}${match[2]!}`,
    name: match[3]!,
    tag: BigInt(match[4]!) << 3n,
    isNumber: match[5]!.includes('JS_NUMBER'),
  })),
)

/** The numbers around each power of two, from 1 up to the largest one with so many bits. */
function boundaries(bits: number): bigint[] {
  const powers = Array.from({ length: bits }, (_, bit) => 2n ** BigInt(bit + 1))
  return powers.flatMap((power) => [power - 1n, power, power + 1n]).slice(0, -2)
}

function varint(value: bigint): number[] {
  return value < 128n ? [Number(value)] : [Number(value & 127n) | 128, ...varint(value >> 7n)]
}

describe('64-bit protobuf fields', () => {
  it('are all covered by this test', () => {
    assert.equal(FIELDS.length, PROTO.replaceAll(/\/\/.*/g, '').match(/(?:int|fixed)64 /g)!.length)
  })

  for (const { message, type, name, tag, isNumber } of FIELDS) {
    // The counters write this one by hand.
    if (message === 'Shard' && name === 'sum') continue
    it(`round-trip the values around every power of two (message ${message}, field ${name})`, () => {
      assert.equal(type, 'uint64')
      const codec = (messages as unknown as Record<string, Codec>)[message]!
      for (const big of boundaries(isNumber ? 53 : 64)) {
        const value = isNumber ? Number(big) : big
        const bytes = codec.encode({ [name]: value })
        assert.deepEqual([...bytes], [...varint(tag), ...varint(big)], `${value}`)
        assert.equal(codec.decode(bytes)[name], value)
      }
    })
  }

  it('round-trip the values around every power of two (counter shard)', () => {
    const actor = 'a'.repeat(16)
    for (const sum of boundaries(63).flatMap((big) => [big, -big - 1n])) {
      const at = Math.min(Math.abs(Number(sum)), Number.MAX_SAFE_INTEGER)
      const shard = { actor, start: at, at, sum, ms: at }
      const plus = new Map([[shardId(shard), shard]])
      const bytes = encodeCounterState({ plus, minus: NO_SHARDS }, actor)
      assert.deepEqual(decodeCounterState(bytes, actor)?.plus, plus)
    }
  })
})
