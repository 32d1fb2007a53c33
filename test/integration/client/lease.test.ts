/** `lease()`, beside a daemon in this process. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:net'

import { connect } from '../../../src/client/index.ts'
import type { Client, Lease, LeaseOptions } from '../../../src/client/index.ts'
import { EmbeddedCluster } from '../../harness/embedded.ts'
import { freePort } from '../../harness/free-port.ts'
import { until } from '../../harness/waits.ts'

describe('a lease', () => {
  const daemons = new EmbeddedCluster()
  const leases: Lease[] = []
  let map: Client
  let statuses: string[]

  before(async () => {
    await daemons.start('a')
    map = await connect({ socket: daemons.path('a', 'hearsay.sock'), retryTimeoutMs: 0 })
  })
  afterEach(() => Promise.all(leases.splice(0).map((one) => one.release())))
  after(() => daemons.end())

  async function lease(key: string, options: LeaseOptions): Promise<Lease> {
    statuses = []
    const made = await map.lease(key, 'v', {
      ...options,
      onStatus: (status) => statuses.push(status.held ? 'held' : status.error.message),
    })
    leases.push(made)
    return made
  }
  const holds = (key: string, value: string | undefined) =>
    until(`${key} to be ${value}`, async () => (await map.get(key)) === value)
  const reports = (pattern: RegExp) =>
    until(String(pattern), () => pattern.test(statuses.at(-1) ?? ''))

  it('is written once it is acquired, and deleted when it is released', async () => {
    const one = await lease('a', { ttlMs: 600_000 })
    assert.deepEqual([one.held, await map.get('a')], [true, 'v'])
    await one.release()
    assert.equal(one.held, false)
    await holds('a', undefined)
  })

  it('survives up to toleratedFailures consecutive failed health checks, once a check has passed', async () => {
    const results = [false, true, false, false, true, false, false, false]
    const held: boolean[] = []
    const check = (): boolean => {
      held.push(statuses.at(-1) === 'held')
      return results.shift() ?? false
    }
    await lease('tolerant', { ttlMs: 150, check, toleratedFailures: 2 })
    await until('all checks', () => held.length > 8)
    assert.deepEqual(held.slice(1, 9), [false, true, true, true, true, true, true, false])
  })

  it('does not delete its key on release if another write has replaced the value', async () => {
    const one = await lease('b', { ttlMs: 600_000 })
    await map.put('b', 'successor')
    await one.release()
    assert.equal(await map.get('b'), 'successor')
  })

  it('recreates its key after a delete, and after a daemon outage longer than the TTL', async () => {
    const one = await lease('c', { ttlMs: 300 })
    await map.delete('c')
    await holds('c', 'v')
    await daemons.stop()
    const expiredAt = Date.now() + 300
    await reports(/no daemon/)
    await until('the TTL to pass', () => Date.now() > expiredAt)
    assert.equal(one.held, false)
    await daemons.start('a')
    await reports(/^held$/)
    await holds('c', 'v')
  })

  it('has no key in the store while its health check returns false, throws or hangs', async () => {
    let check = (): boolean | Promise<boolean> => false
    await lease('d', { ttlMs: 300, check: () => check() })
    assert.equal(await map.get('d'), undefined)
    check = () => true
    await holds('d', 'v')
    check = () => assert.fail('no database')
    await reports(/the health check failed: no database/)
    assert.equal(await map.get('d'), undefined)
    check = () => new Promise(() => undefined)
    await reports(/no answer within 100 ms/)
  })

  it('with a TCP health check loses its key when the checked port closes', async () => {
    const server = createServer((socket) => socket.destroy())
    const port = await freePort()
    await once(server.listen(port, '127.0.0.1').unref(), 'listening')
    const check = `tcp://127.0.0.1:${port}`
    await lease('e', { ttlMs: 900, check })
    await holds('e', 'v')
    server.close()
    await reports(/ECONNREFUSED/)
    assert.equal(await map.get('e'), undefined)
  })

  it('rejects invalid options', async () => {
    await assert.rejects(map.lease('', 'v'), { code: 'EMPTY_KEY' })
    await assert.rejects(map.lease('k'.repeat(2000), 'v'), { code: 'KEY_TOO_LARGE' })
    await assert.rejects(map.lease('k', 'v', { ttlMs: 15 }), /ttlMs: expected whole milliseconds/)
    await assert.rejects(map.lease('k', 'v', { check: 'tcp://host' }), /check: expected a URL/)
    await assert.rejects(map.lease('k', 'v', { ttl: 1000 } as LeaseOptions), /ttl/)
  })
})
