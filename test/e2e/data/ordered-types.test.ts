/** Sorted sets, lists and float counters of real daemons, through every interface but that of Redis. */
import assert from 'node:assert/strict'
import path from 'node:path'
import type { RestoreDryRunReport } from '../../../src/cli/restore/dry-run.ts'
import { connect } from '../../../src/client/index.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { until, useFleet } from '../../harness/daemons.ts'
import { hearsay } from '../../harness/in-process.ts'

/** More than a page of an answer, and than one commit of a removal. */
const MANY = 1_200

async function ok(daemon: TestDaemon, line: string, ...more: string[]): Promise<string> {
  const ran = await hearsay(daemon, ...line.split(' '), ...more)
  assert.equal(ran.code, 0, `hearsay ${line}: ${ran.err}`)
  return ran.out
}

async function refusal(daemon: TestDaemon, line: string): Promise<string> {
  const { code, err } = await hearsay(daemon, ...line.split(' '))
  return `${code} ${/\((\w+)\)/.exec(err)?.[1]}`
}

describe('sorted sets, lists and float counters', () => {
  const fleet = useFleet()

  it('work on the command line', async () => {
    const a = await fleet().embed()
    await ok(a, 'zadd z 120 anna -1.5 ben inf carla')
    await ok(a, 'zadd z --greater 110 anna')
    assert.equal(await ok(a, 'zincr z ben 0.25'), '-1.25\n')
    assert.equal(await ok(a, 'get z'), 'ben\t-1.25\nanna\t120\ncarla\tinf\n')
    assert.equal(await ok(a, 'zrange z 0 0 --reverse --json'), '{"member":"carla","score":"inf"}\n')
    assert.deepEqual(JSON.parse(await ok(a, 'zscore z anna --json')), { score: 120, rank: 1 })
    await ok(a, 'rpush l a b c b')
    await ok(a, 'ltrim l -3 -1')
    await ok(a, 'lrem l b --count -1')
    assert.equal(await ok(a, 'lpop l'), 'b')
    assert.equal(await ok(a, 'lrange l'), 'c\n')
    assert.equal(await ok(a, 'decr n 0.25 --float'), '-0.25\n')
    assert.equal(await ok(a, 'decr n -0.25 --float'), '0\n')
    assert.equal(await ok(a, 'incr n 0.1 --float'), '0.1\n')
    assert.equal(
      await ok(a, 'list --values'),
      'l\t(list, 1 element)\nn\t0.1\nz\t(sorted set, 3 members)\n',
    )
    const refused = [
      'incr n',
      'rpush z x',
      'sismember z anna',
      'zscore z dora',
      'zadd z x anna',
      'rpop none',
    ]
    const refusals: string[] = []
    for (const line of refused) refusals.push(await refusal(a, line))
    assert.deepEqual(refusals, [
      '1 NOT_AN_INTEGER',
      '1 WRONG_KIND',
      '1 WRONG_KIND',
      '3 NOT_FOUND',
      '2 BAD_ARGUMENT',
      '3 NOT_FOUND',
    ])
  })

  it('appear in the "restore --dry-run" report if they were deleted after the backup', async () => {
    const [a, b] = (await fleet().embedMany(2)) as [TestDaemon, TestDaemon]
    await until('format 2', async () => (await a.client.status()).format?.active === 2)
    const [here, there] = [await connect({ socket: a.socket }), await connect({ socket: b.socket })]
    await there.incrFloat('float', 0.5)
    await until('the increment', async () => (await here.get('float')) !== undefined)
    for (const key of ['float', 'counter', 'kept']) await here.incrFloat(key, 1)
    await here.zincr('scores', 'anna', 1)
    const backup = path.join(a.data, '..', 'before-deletes')
    await ok(a, 'backup', backup)
    for (const key of ['float', 'counter', 'scores']) await here.delete(key)
    await here.incr('kept')
    const found = JSON.parse(await ok(a, 'restore --dry-run --json', backup)) as RestoreDryRunReport
    assert.deepEqual(new Set(found.deleted), new Set(['counter', 'float', 'scores']))
  })

  it('work in the Node client, also with a watch', async () => {
    const map = await connect({ socket: (await fleet().embed()).socket })
    const watch = map.watch()
    assert.equal(await map.zadd('z', { anna: 5, ben: -Infinity }, { greater: true }), 2)
    assert.deepEqual((await watch.next()).value, { key: 'z', value: '', kind: 'zset' })
    assert.equal(await map.zincr('z', 'anna', 1e-30), 5)
    assert.deepEqual((await watch.next()).value, { key: 'z', value: '', kind: 'zset' })
    await watch.return()
    assert.deepEqual(await map.zrange('z', { reverse: true }), [
      { member: 'anna', score: 5 },
      { member: 'ben', score: -Infinity },
    ])
    await assert.rejects(map.zadd('z', { anna: NaN }), /score must be a number, not NaN/)
    await assert.rejects(map.zincr('z', 'ben', Infinity), { code: 'NOT_A_NUMBER' })
    await assert.rejects(map.zadd('z', { anna: Number.NaN }), TypeError)
    await assert.rejects(map.get('z'), /z is a sorted set: read it with zrange/)
    assert.deepEqual(
      [await map.zrem('z', 'anna', 'dora'), await map.zscore('z', 'anna')],
      [1, undefined],
    )

    assert.equal(await map.lpush('l', '', Uint8Array.of(255)), 2)
    assert.deepEqual([...(await map.lpop('l', { as: 'bytes' }))!], [255])
    assert.deepEqual(
      [await map.rpop('l'), await map.rpop('l'), await map.lrange('l')],
      ['', undefined, []],
    )
    const values = Array.from({ length: MANY }, (_, at) => String(at))
    await map.rpush('l', 'first', ...values)
    assert.deepEqual(await map.lrange('l', { start: 1 }), values)
    assert.equal(await map.ltrim('l', 0, 0), MANY)

    for (let i = 0; i < 3; i++) await map.hincrFloat('h', 'f', 0.1)
    assert.equal(await map.hget('h', 'f'), '0.3')
    assert.equal(await map.hincrFloat('h', 'f', '0.7'), 1)
    assert.equal(await map.hincr('h', 'f'), 2)
  })

  it('are restored with their TTLs from an export, from a backup and after a kill', async () => {
    const [a, other] = [await fleet().start(), await fleet().start()]
    const map = await connect({ socket: a.socket })
    const values = Array.from({ length: MANY }, (_, at) => String(at % 7).repeat(50))
    await map.rpush('l', 'x', ...values)
    await map.lpush('l', Uint8Array.of(0, 255))
    await map.zadd('z', Object.fromEntries(values.map((_, at) => [at, 1 / (at - 9)])))
    await map.zincr('z', 'counted', 0.5)
    await map.incrFloat('n', '12345678901234567890.5')
    for (const key of ['l', 'n', 'z']) await map.expire(key, 3_600_000)
    const contents = async ({ socket, client }: TestDaemon): Promise<unknown[]> => {
      const reader = await connect({ socket })
      const all: unknown[] = [
        await reader.lrange('l', { as: 'bytes' }),
        await reader.zrange('z'),
        await reader.get('n'),
      ]
      for await (const { kind, size, expiresAt } of await client.list({}))
        all.push([kind, size, expiresAt])
      return all
    }
    const expected = await contents(a)
    const [file, backup] = [path.join(fleet().dir, 'export'), path.join(fleet().dir, 'backup')]
    await ok(a, 'export', file)
    await ok(a, 'backup', backup)
    await ok(other, 'import', file)
    await ok(other, 'import', file)
    assert.deepEqual(await contents(other), expected)
    await ok(a, 'del l n z')
    await ok(a, 'restore', backup, '--revive')
    await a.kill()
    assert.deepEqual(await contents(await a.restart()), expected)
  })
})
