/** Writes that wait until other daemons have them, and reads that wait for a write or for recent data. */
import assert from 'node:assert/strict'
import { request } from 'node:http'
import { queryObjects } from 'node:v8'
import type { HearsayError } from '../../src/errors.ts'
import { coded, collect, openControl, until, utf8, type Control } from '../support/control.ts'
import { MapDaemon } from '../support/map-daemon.ts'

describe('control: waiting for other daemons', () => {
  let control: Control
  beforeEach(async () => {
    control = await openControl()
  })
  afterEach(() => control.close())

  it('answers a write with the peers that have it, and with an error if they are too few', async () => {
    const neighbourhood = new Map<string, MapDaemon>()
    const far = new MapDaemon({ name: 'far', neighbourhood })
    const near = await openControl({ map: { neighbourhood } })
    try {
      await near.client.connect('/memory/far')
      const written = await near.client.put(utf8('k'), utf8('v'), { wait: 1 })
      assert.deepEqual(written.durableOn, [far.peerId])
      assert.equal('durableOn' in (await near.client.put(utf8('k'), utf8('v'))), false)
      const tooMany = { wait: 2, timeoutMs: 1 }
      await assert.rejects(
        near.client.put(utf8('k'), utf8('w'), tooMany),
        (error: HearsayError) =>
          error.code === 'TOO_FEW_PEERS' && /1 of 2 peers \(12D3Koo-far\)/.test(error.message),
      )
      const found = await near.client.get(utf8('k'))
      assert.ok(found.found && Buffer.from(found.value).toString() === 'w', 'written all the same')
      const answer = await near.raw('PUT', '/v1/keys/k?wait=2&timeout=1', { body: 'x' })
      assert.equal(answer.status, 504)
      const { token } = near.daemon.get(utf8('k')) ?? assert.fail('k')
      assert.equal(answer.headers.etag, `"${token}"`)
      await assert.rejects(near.client.delete(utf8('k'), tooMany), coded('TOO_FEW_PEERS'))
      assert.equal(near.daemon.get(utf8('k')), undefined)
      // Nothing was written, so there is nothing to wait for.
      assert.equal((await near.client.delete(utf8('k'), tooMany)).dot, undefined)
    } finally {
      await near.close()
    }
  })

  it('says with each write of a stream, and of a batch, which peers have it', async () => {
    const neighbourhood = new Map<string, MapDaemon>()
    const far = new MapDaemon({ name: 'far', neighbourhood })
    const near = await openControl({ map: { neighbourhood } })
    try {
      await near.client.connect('/memory/far')
      const puts = ['a', 'b'].map((key) => ({
        op: 'put' as const,
        key: utf8(key),
        value: utf8('v'),
      }))
      const answers = await collect(near.client.write(puts, { wait: 1 }))
      const savedOn = answers.map((one) => 'written' in one && one.written.durableOn)
      assert.deepEqual(savedOn, [[far.peerId], [far.peerId]])
      const batch = await near.client.batch(puts, { wait: 1 })
      const batchOn = batch.map(({ durableOn }) => durableOn)
      assert.deepEqual(batchOn, [[far.peerId], [far.peerId]])
      const tooMany = { wait: 2, timeoutMs: 1 }
      const lacking = await collect(near.client.write(puts, tooMany))
      const codes = lacking.map((one) => 'error' in one && one.error.code)
      assert.deepEqual(codes, ['TOO_FEW_PEERS', 'TOO_FEW_PEERS'])
      await assert.rejects(near.client.batch(puts, tooMany), coded('TOO_FEW_PEERS'))
    } finally {
      await near.close()
    }
  })

  it('keeps nothing of a reader that left while it waited', async () => {
    const { client, daemon, socketPath } = control
    const { token } = await client.put(utf8('k'), utf8('v'))
    const path = `/v1/keys/k?all=true&parts=members&after=${token}`
    const leave = async (): Promise<void> => {
      let arrive: (() => void) | undefined
      daemon.waits.arrival = () => new Promise((resolve) => (arrive = () => resolve(1)))
      const sent = request({ socketPath, path, agent: false })
      sent.on('error', () => {}).end()
      await until('it waits', () => arrive !== undefined)
      sent.destroy()
      await new Promise((resolve) => sent.once('close', resolve))
      // The server notices the end before it answers another client.
      await client.ready()
      arrive?.()
      await client.ready()
    }
    await leave()
    const before = queryObjects(AbortController, { format: 'count' })
    for (let count = 0; count < 20; count++) await leave()
    const kept = queryObjects(AbortController, { format: 'count' }) - before
    assert.ok(kept < 10, `${kept} signals are left of 20 readers`)
  })

  it('answers a read only when the write of its token has arrived', async () => {
    const { client, daemon } = control
    const { token } = await client.put(utf8('k'), utf8('v'))
    assert.ok((await client.get(utf8('k'), { after: token })).found)
    assert.ok((await client.getAll(utf8('k'), { after: token })).entry !== undefined)
    daemon.waits.missing = 3
    await assert.rejects(client.get(utf8('k'), { after: token }), coded('NOT_HERE_YET'))
    await assert.rejects(client.get(utf8('k'), { after: 'a b&c' }), coded('BAD_TOKEN'))
  })

  it('answers a read only when the data is recent enough', async () => {
    const { client, daemon } = control
    await client.put(utf8('k'), utf8('v'))
    daemon.waits.ageMs = 500
    assert.ok((await client.get(utf8('k'), { staleMs: 500 })).found)
    await assert.rejects(client.get(utf8('k'), { staleMs: 499 }), coded('TOO_STALE'))
    await assert.rejects(client.getAll(utf8('k'), { staleMs: 0 }), coded('TOO_STALE'))
  })

  for (const query of ['wait=0', 'wait=x', 'timeout=60001', 'wait=1&timeout=-1']) {
    it(`refuses a write with ${query}`, async () => {
      const { status } = await control.raw('PUT', `/v1/keys/k?${query}`, { body: 'v' })
      assert.equal(status, 400)
      assert.equal(control.daemon.get(utf8('k')), undefined)
    })
  }
})
