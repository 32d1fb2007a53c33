import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import * as z from 'zod'
import { connect } from '../../../src/client/index.ts'
import type { Client, RecordClient } from '../../../src/client/index.ts'
import { collect, utf8 } from '../../harness/control.ts'
import { describeOneMap } from '../../harness/each-map.ts'
import { MapFleet } from '../../harness/map-fleet.ts'
import { promptAtDaemon } from '../../harness/prompt.ts'
import { until } from '../../harness/waits.ts'

const Profile = z.object({
  name: z.string().trim(),
  city: z.string().optional(),
  points: z.number().min(0).default(0),
  tags: z.array(z.string()).optional(),
})
type Profiles = RecordClient<z.output<typeof Profile>, z.input<typeof Profile>>
const INVALID = { code: 'INVALID_VALUE' }

describeOneMap('Node client: records', (served) => {
  const { type, file } = promptAtDaemon(served)
  let map: Client
  let profiles: Profiles
  beforeEach(async () => {
    map = await connect({ socket: served.socketPath })
    profiles = map.record(Profile)
  })

  it('are hashes with the JSON of each property, and a put replaces the whole key', async () => {
    await map.put('anna', 'a string')
    await profiles.put('anna', { name: 'Anna', city: 'Bern', tags: ['a'] })
    assert.deepEqual(await map.hgetall('anna'), {
      name: '"Anna"',
      city: '"Bern"',
      points: '0',
      tags: '["a"]',
    })
    const { token } = await profiles.put('anna', { name: 'Anna ' })
    assert.deepEqual(await profiles.get('anna', { after: token }), { name: 'Anna', points: 0 })
    assert.deepEqual([await profiles.delete('anna'), await profiles.get('anna')], [true, undefined])
  })

  it('are updated only in the named fields, and keep their TTL', async () => {
    await profiles.put('anna', { name: 'Anna', tags: [] }, { ttlMs: 3_600_000 })
    await map.hset('anna', { card: '92760000123456789012', note: 'no JSON' })
    await profiles.update('anna', { city: 'Bern', tags: undefined })
    await profiles.update('anna', {})
    assert.deepEqual(await map.hgetall('anna'), {
      name: '"Anna"',
      city: '"Bern"',
      points: '0',
      card: '92760000123456789012',
      note: 'no JSON',
    })
    assert.deepEqual(await profiles.get('anna'), { name: 'Anna', city: 'Bern', points: 0 })
    assert.notEqual(served.map.get(utf8('anna'))?.siblings[0]?.expiresAt, undefined)
  })

  it('take the writes of one key in the order of the calls, with whole and fractional increments', async () => {
    const [, ...sums] = await Promise.all([
      profiles.put('anna', { name: 'Anna', points: 1 }),
      ...[5, 0.5, 2].map((by) => profiles.incr('anna', 'points', by)),
    ])
    assert.deepEqual([sums, (await profiles.get('anna'))?.points], [[6, 6.5, 8.5], 8.5])
  })

  it('refuse a write whose result a read would refuse', async () => {
    await profiles.put('anna', { name: 'Anna' })
    await assert.rejects(profiles.put('anna', { name: 5 as never }), INVALID)
    await assert.rejects(profiles.update('anna', { name: undefined }), INVALID)
    await assert.rejects(profiles.incr('anna', 'points', -1), INVALID)
    await assert.rejects(profiles.incr('anna', 'name' as never), { code: 'NOT_A_NUMBER' })
    await assert.rejects(profiles.update('ben', { city: 'Bern' }), INVALID)
    await assert.rejects(profiles.incr('ben', 'points'), INVALID)
    await assert.rejects(map.record(z.object({})).put('anna', {}), /needs a field/)
    await assert.rejects(profiles.put('anna', [] as never), TypeError)
    await assert.rejects(profiles.put('anna', { name: 'A' }, { token: 't' } as object), /token/)
    assert.deepEqual(await profiles.getMany(['ben', 'anna']), [
      undefined,
      { name: 'Anna', points: 0 },
    ])
  })

  it('add to the default that a read shows', async () => {
    const cards = map.record(Profile.extend({ credit: z.number().default(10) }))
    await profiles.put('anna', { name: 'Anna' })
    assert.equal(await cards.incr('anna', 'credit', 1), 11)
    assert.equal(await cards.incr('anna', 'credit', 1), 12)
  })

  it('refuse to change a field that the schema does not know', async () => {
    const stored = { name: '"Anna"', card: '7' }
    await map.hset('anna', stored)
    const unknown = { ...INVALID, message: /does not know the field card/ }
    await assert.rejects(profiles.update('anna', { city: 'Bern', card: 8 } as object), unknown)
    await assert.rejects(profiles.update('anna', { card: undefined } as object), unknown)
    await assert.rejects(profiles.incr('anna', 'card' as never), unknown)
    assert.deepEqual(await map.hgetall('anna'), stored)
    const renamed = map.record(
      z.object({ card: z.number() }).transform(({ card }) => ({ id: card })),
    )
    await renamed.update('anna', { card: 8 })
    assert.deepEqual(await renamed.get('anna'), { id: 8 })
  })

  it('take a bigint, as typed values do', async () => {
    const Card = z.object({ id: z.coerce.bigint() })
    const id = 2n ** 62n + 1n
    await map.json(Card).put('value', { id })
    await map.record(Card).put('record', { id: 1n })
    await map.record(Card).update('record', { id })
    assert.deepEqual(await map.json(Card).get('value'), { id })
    assert.deepEqual(await map.record(Card).get('record'), { id })
  })

  it('are listed by any field, and another type of key is an error', async () => {
    await profiles.put('p/anna', { name: 'Anna', tags: ['sea'] })
    await profiles.put('p/ben', { name: 'Ben' })
    await map.put('p/text', '{"tags":["sea"]}')
    const invalid: string[] = []
    const options = {
      whereJson: 'tags=sea',
      onInvalid: (_: unknown, key: string) => invalid.push(key),
    }
    const found = await collect(profiles.list('p/', options))
    assert.deepEqual([found.map(({ value }) => value.name), invalid], [['Anna'], ['p/text']])
    await assert.rejects(collect(profiles.list('p/')), INVALID)
    await assert.rejects(profiles.get('p/text'), { code: 'WRONG_KIND' })
    await assert.rejects(profiles.getMany(['p/text']), { code: 'WRONG_KIND' })
  })

  it('are watched: the existing ones, and then each change, until the loop is left', async () => {
    const keys = Array.from({ length: 300 }, (_, n) => `p/${1000 + n}`)
    await map.batch(keys.map((key) => ({ op: 'hset', key, field: 'name', value: '"A"' })))
    const changes = profiles.watch('p/')
    const next = async () => (await changes.next()).value
    for (const key of keys) assert.deepEqual(await next(), { key, value: { name: 'A', points: 0 } })
    await profiles.incr('p/1000', 'points', 2)
    await until('the increment', async () => (await next())?.value?.points === 2)
    await profiles.delete('p/1001')
    await until('the delete', async () => (await next())?.value === undefined)
    await changes.return()
    await until(
      'the watch has ended',
      async () => (await served.map.status()).counters['watchers'] === 0,
    )
  })

  it('are made of documents by an import, with the bytes of each member', async () => {
    const anna =
      '{"id": 1,"name":"A","name" : "An\\u006ea\\"","tags":["}", "b"],"card":12345678901234567890}'
    writeFileSync(file('users.json'), `${anna}\n{"id":2,"name":"Ben","city":null}\n`)
    const { code } = await type(['import', file('users.json'), '--key', 'id', '--as-record'])
    assert.deepEqual(
      [code, await map.hgetall('1'), await map.hgetall('2')],
      [
        0,
        { id: '1', name: '"An\\u006ea\\""', tags: '["}", "b"]', card: '12345678901234567890' },
        { id: '2', name: '"Ben"', city: 'null' },
      ],
    )
    writeFileSync(
      file('scan.json'),
      '{"Item":{"id":{"N":"3"},"name":{"S":"Eva"},"tags":{"SS":["a"]}}}\n',
    )
    await type(['import', file('scan.json'), '--format', 'dynamodb', '--key', 'id', '--as-record'])
    assert.deepEqual(await profiles.get('3'), { name: 'Eva', points: 0, tags: ['a'] })
    assert.match((await type(['import', file('users.json'), '--as-record'])).err, /needs --key/)
  })
})

describe('Node client: records in a partition', () => {
  const fleet = new MapFleet()
  after(() => fleet.end())

  it('merge by field, add up, and show their conflicts', async () => {
    const hub = await fleet.found()
    const shop = await fleet.join({ name: 'shop' })
    const [here, there] = (await Promise.all(
      [hub, shop].map(async (one) =>
        (await connect({ socket: (await one.status()).socket! })).record(Profile),
      ),
    )) as [Profiles, Profiles]
    for (const key of ['anna', 'ben', 'eva'])
      await here.put(key, { name: key, points: 10 }, { wait: 1 })
    await until('the shop has all', async () => (await there.get('eva')) !== undefined)
    await shop.membership.changeAllowList({ add: [shop.peerId], force: true })
    await until('the partition', () => shop.peers().length + hub.peers().length === 0)

    await here.update('anna', { city: 'Bern' })
    await there.update('anna', { name: 'Anna B.' })
    await here.update('ben', { city: 'Oslo' })
    await there.update('ben', { city: 'Rome' })
    for (const one of [here, there]) await one.incr('anna', 'points', 5)
    await here.delete('eva')
    await there.update('eva', { city: 'Rome' })
    await shop.membership.changeAllowList({ off: true })
    await until(
      'both have all',
      async () => (await hub.status()).digest.context === (await shop.status()).digest.context,
    )

    for (const one of [here, there]) {
      assert.deepEqual(await one.get('anna'), { name: 'Anna B.', city: 'Bern', points: 20 })
      assert.deepEqual((await one.conflicts('ben')).city?.toSorted(), ['Oslo', 'Rome'])
      assert.deepEqual(
        (await collect(one.list('', { siblings: true }))).map(({ key }) => key),
        ['ben'],
      )
      await assert.rejects(one.get('eva'), { ...INVALID, message: /name/ })
    }
    await here.update('ben', { city: 'Rome' })
    await here.update('eva', { name: 'Eva' })
    assert.deepEqual(await here.get('eva'), { name: 'Eva', city: 'Rome', points: 0 })
    assert.deepEqual(
      [await here.conflicts('ben'), await collect(here.list('', { siblings: true }))],
      [{}, []],
    )
  })
})
