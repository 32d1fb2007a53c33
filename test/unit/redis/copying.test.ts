/** RENAME, COPY and the STORE commands on large keys, including those that take several commits. */
import assert from 'node:assert/strict'
import { RedisWorld } from '../../harness/redis.ts'

const MEMBERS = Array.from({ length: 1_500 }, (_, at) => `m${String(at).padStart(4, '0')}`)

describe('Redis: large keys', () => {
  const world = new RedisWorld()
  afterEach(() => world.end())

  async function filled() {
    const { socket } = await world.start()
    const client = world.client(socket)
    await client.ask('SADD', 'big', ...MEMBERS)
    await client.ask('HSET', 'hash', ...MEMBERS.flatMap((name) => [name, `of ${name}`]))
    const textsOf = async (...command: string[]): Promise<(string | undefined)[]> =>
      (await client.ask(...command)).items!.map(({ text }) => text)
    return { client, other: world.client(socket), textsOf }
  }

  it('are renamed and copied completely, with their TTLs', async () => {
    const { client, textsOf } = await filled()
    await client.ask('SADD', 'other', 'old')
    await client.ask('EXPIREAT', 'big', 99_999_999_999)
    const replies = await client.all([
      ['RENAME', 'big', 'other'],
      ['COPY', 'hash', 'hash', 'DB', 3],
      ['EXISTS', 'big'],
      ['EXPIRETIME', 'other'],
      ['SELECT', 3],
      ['HLEN', 'hash'],
      ['HGET', 'hash', MEMBERS.at(-1)!],
      ['SELECT', 0],
    ])
    const texts = replies.map(({ text }) => text)
    assert.deepEqual(texts.slice(0, 4), ['OK', '1', '0', '99999999999'])
    assert.deepEqual(texts.slice(5, 7), ['1500', `of ${MEMBERS.at(-1)!}`])
    assert.deepEqual(await textsOf('SMEMBERS', 'other'), MEMBERS)
    await client.ask('PERSIST', 'other')
    assert.deepEqual(await textsOf('SMEMBERS', 'other'), MEMBERS)
  })

  it('give correct results in SUNIONSTORE, SINTERSTORE and SDIFFSTORE', async () => {
    const { client, textsOf } = await filled()
    await client.ask('SADD', 'more', 'z', ...MEMBERS.slice(0, 700))
    assert.equal(await client.say('SUNIONSTORE all big more'), ':1501')
    assert.deepEqual(await textsOf('SMEMBERS', 'all'), [...MEMBERS, 'z'])
    assert.equal(await client.say('SINTERSTORE all all more'), ':701')
    assert.equal(await client.say('SDIFFSTORE all big more'), ':800')
    assert.deepEqual(await textsOf('SMEMBERS', 'all'), MEMBERS.slice(700))
  })

  it('lose no members if SADD runs concurrently with RENAME', async () => {
    const { client, other, textsOf } = await filled()
    const state = { isRenamed: false }
    const renamed = client.ask('RENAME', 'big', 'work').then(() => (state.isRenamed = true))
    const late: string[] = []
    while (!state.isRenamed) {
      late.push(`late${late.length}`)
      await other.ask('SADD', 'big', late.at(-1)!)
    }
    await renamed
    const [left, taken] = [await textsOf('SMEMBERS', 'big'), await textsOf('SMEMBERS', 'work')]
    assert.deepEqual(new Set([...left, ...taken]), new Set([...MEMBERS, ...late]))
  })

  it('do not get their old members back when SMOVE recreates them right after expiry', async () => {
    const { client } = await filled()
    await client.all([
      ['SADD', 'from', 'a', 'b'],
      ['PEXPIRE', 'big', 1],
    ])
    while ((await client.say('EXISTS big')) === ':1');
    assert.equal(await client.say('SMOVE from big a'), ':1')
    assert.equal(await client.say('SMEMBERS big'), '*["a"]')
  })

  it('stay unchanged if a transaction exceeds the limit of 10,000 changes', async () => {
    const { client } = await filled()
    const copies = Array.from({ length: 7 }, (_, at) => ['COPY', 'big', `copy-${at}`])
    const replies = await client.all([['MULTI'], ['RENAME', 'hash', 'h'], ...copies, ['EXEC']])
    const [answer] = replies.slice(-1)
    assert.match(answer!.text!, /^ERR a transaction, script or batch changes at most 10000/)
    assert.equal(await client.say('EXISTS h copy-0 copy-6'), ':0')
    assert.equal(await client.say('HLEN hash'), ':1500')
  })
})
