/**
 * Commands that need a few members of a large key read only a few, also after an uncommitted write.
 */
import assert from 'node:assert/strict'
import { mock } from 'node:test'
import { WriteTransaction } from '../../../src/core/data-types/write/transaction.ts'
import { MemoryRedis } from '../../harness/redis-memory.ts'

const MEMBERS = Array.from({ length: 2_000 }, (_, i) => `m${i}`)

describe('large Redis sets and hashes', () => {
  const redis = MemoryRedis.forEachTest()
  const say = (line: string): Promise<string> => redis.client().say(line)
  const membersIn = (reply: string): string[] => reply.match(/[mx]\d+/g) ?? []

  beforeEach(() =>
    say(`SADD s ${MEMBERS.join(' ')}; HSET h ${MEMBERS.join(' 1 ')} 1; SADD few m1 m2 x1`),
  )

  const cheap: Record<string, RegExp> = {
    'SPOP s': /^"m\d+"$/,
    'SRANDMEMBER s 3': /^\*\[("m\d+" ?){3}\]$/,
    'HRANDFIELD h -2 WITHVALUES': /^\*\[("m\d+" "1" ?){2}\]$/,
    'SINTER s few': /^\*\["m1" "m2"\]$/,
    'SDIFF few s': /^\*\["x1"\]$/,
    'MULTI; SADD s x1 m1; SREM s m2 m3; EXPIRE s 100; SCARD s; EXEC': /:1999\]$/,
  }
  for (const [line, expected] of Object.entries(cheap)) {
    it(`are not read in full by "${line}"`, async () => {
      const { map } = redis.driver
      let reads = 0
      const findSiblings = map.findSiblings.bind(map)
      map.findSiblings = (name) => {
        reads++
        return findSiblings(name)
      }
      assert.match(await say(line), expected)
      assert.ok(reads < 200, `${reads} subkeys were read`)
    })
  }

  it('are not read in full by each SRANDMEMBER of the transaction that fills them', async () => {
    const siblings = mock.method(WriteTransaction.prototype, 'siblings')
    const pairs = MEMBERS.slice(0, 1_000).map((member) => `SADD new ${member}; SRANDMEMBER new`)
    const drawn = await say(`MULTI; ${pairs.join('; ')}; EXEC`).finally(() =>
      siblings.mock.restore(),
    )
    const numbers = membersIn(drawn).map((member) => Number(member.slice(1)))
    assert.equal(numbers.filter((number, at) => number <= at).length, 1_000)
    assert.ok(new Set(numbers).size > 300, 'the draws are not random')
    const reads = siblings.mock.callCount()
    assert.ok(reads > 1_000 && reads < 50_000, `${reads} subkeys were read`)
  })

  it('return each member once from SPOP, including those added in the same transaction', async () => {
    const pops = Array(201).fill('SPOP s 10').join('; ')
    const popped = membersIn(await say(`MULTI; SADD s x1 x2; SREM s m0; ${pops}; EXEC`))
    assert.deepEqual(popped.sort(), [...MEMBERS.slice(1), 'x1', 'x2'].sort())
  })

  it('omit expired members from SRANDMEMBER and SCARD', async () => {
    await say('PEXPIRE s 10')
    redis.clock.tick(20)
    assert.equal(await say('SADD s x1; SRANDMEMBER s; SCARD s'), ':1; "x1"; :1')
  })

  it('do not crowd out other keys in RANDOMKEY, even keys with a shared prefix', async () => {
    await say(`MSET ${MEMBERS.slice(0, 20).join(' 1 ')} 1; SELECT 1; SET x9 1`)
    const drawn = await say(Array(1_000).fill('RANDOMKEY').join('; '))
    assert.deepEqual(new Set(membersIn(drawn)), new Set(MEMBERS.slice(0, 20)))
  })
})
