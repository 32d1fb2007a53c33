/** Probes with real sockets on loopback. */
import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import type { AddressInfo, Server, Socket } from 'node:net'
import { mock } from 'node:test'
import type { Resolve } from '../../../src/net/connect/lookup.ts'
import { Prober } from '../../../src/net/dial/prober.ts'
import { freePort } from '../../harness/free-port.ts'
import { until } from '../../harness/waits.ts'

describe('a probe', () => {
  let server: Server
  let port: number
  /** Bytes that each connection has sent, once it has ended. */
  let ended: number[]
  let lookups: number
  let prober: Prober
  const probe = (address: string) =>
    prober.probe({ address, beganAt: performance.now(), timeoutMs: 30_000 })

  /** Of the latest probe. */
  let localPort: number | undefined
  const onSocket = (message: unknown): void => {
    const { socket } = message as { socket: Socket }
    socket.on('connectionAttempt', () => queueMicrotask(() => (localPort = socket.localPort)))
  }

  beforeEach(async () => {
    subscribe('net.client.socket', onSocket)
    ended = []
    lookups = 0
    server = createServer((socket) => {
      socket.on('error', () => undefined).on('close', () => ended.push(socket.bytesRead))
      socket.resume()
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    port = (server.address() as AddressInfo).port
    const resolve: Resolve = (name) => {
      lookups++
      if (name === 'both.test')
        return Promise.resolve(
          ['127.0.0.1', '127.0.0.2'].map((address) => ({ address, family: 4 })),
        )
      if (name !== 'hub.test') return Promise.reject(new Error('ENOTFOUND'))
      return Promise.resolve([{ address: '127.0.0.1', family: 4 }])
    }
    prober = new Prober(new AbortController().signal, { resolve, onLinked: () => undefined })
  })

  afterEach(() => {
    unsubscribe('net.client.socket', onSocket)
    delete process.env['HTTPS_PROXY']
    server.close()
  })

  it('ends its connection without sending a byte', async () => {
    assert.equal(await probe(`/ip4/127.0.0.1/tcp/${port}`), 'answered')
    await until('the end', () => ended.length > 0)
    assert.deepEqual(ended, [0])
  })

  it('tells a closed port from silence', async () => {
    assert.equal(await probe(`/ip4/127.0.0.1/tcp/${await freePort()}/ws`), 'refused')
  })

  /** Probes the addresses twice a second for two minutes. Returns for each the times at which a new source port was used. */
  async function timesOfNewPorts(addresses: string[]): Promise<number[][]> {
    let now = 0
    const seen = addresses.map(() => ({ port: undefined as typeof localPort, at: [] as number[] }))
    const clock = mock.method(performance, 'now', () => now)
    try {
      for (; now < 120_000; now += 500) {
        for (const [index, one] of seen.entries()) {
          assert.equal(await probe(addresses[index]!), 'refused')
          if (localPort !== one.port) one.at.push(now)
          one.port = localPort
        }
      }
    } finally {
      clock.mock.restore()
    }
    return seen.map(({ at }) => at)
  }

  const closedAddress = async (): Promise<string> => `/ip4/127.0.0.1/tcp/${await freePort()}`
  const longestPause = (times: number[]): number =>
    Math.max(...[...times, 120_000].slice(1).map((at, index) => at - times[index]!))

  it('takes a new source port often enough for pf, and seldom enough for a NAT', async () => {
    const [unknown, hub] = [await closedAddress(), await closedAddress()]
    const remotePort = Number(hub.split('/')[4])
    prober.remember(hub, { remoteAddress: '127.0.0.1', remotePort } as Socket)
    const times = await timesOfNewPorts([unknown, hub])
    assert.ok(longestPause(times[1]!) < 5_000, times[1]!.join())
    assert.ok(times.flat().length <= 35, times.join())
  })

  it('lets equal addresses take turns for the new source ports', async () => {
    const times = await timesOfNewPorts([await closedAddress(), await closedAddress()])
    assert.ok(Math.max(...times.map(longestPause)) < 10_000, times.join())
    assert.ok(times.flat().length <= 35, times.join())
  })

  it('takes a new source port if another socket has taken its own', async () => {
    const address = await closedAddress()
    await probe(address)
    assert.ok(localPort !== undefined)
    // If this fails, a socket of another process has the port, which serves as well.
    const other = createServer().on('error', () => undefined)
    other.listen(localPort)
    try {
      assert.equal(await probe(address), 'refused')
    } finally {
      other.close()
    }
  })

  it('stays with the IP address of a name that has answered', async () => {
    const address = `/dns/both.test/tcp/${port}`
    const results = [await probe(address), await probe(address), await probe(address)]
    assert.deepEqual(results, ['answered', 'answered', 'answered'])
  })

  it('looks a name up once for many probes, also if it does not resolve', async () => {
    for (const [name, result] of [
      ['hub.test', 'answered'],
      ['gone.test', 'silent'],
    ]) {
      const results = await Promise.all([1, 2, 3].map(() => probe(`/dns/${name}/tcp/${port}`)))
      assert.deepEqual(results, [result, result, result])
    }
    assert.equal(lookups, 2)
  })

  it('goes to the IP address of the last link, without a DNS lookup', async () => {
    const address = '/dns/gone.test/tcp/443/tls/ws'
    const socket = connect(port, '127.0.0.1')
    await once(socket, 'connect')
    prober.remember(address, socket)
    socket.destroy()
    assert.deepEqual([await probe(address), lookups], ['answered', 0])
  })

  it('goes to the proxy of a WebSocket', async () => {
    process.env['HTTPS_PROXY'] = `http://127.0.0.1:${port}`
    assert.deepEqual([await probe('/dns/gone.test/tcp/443/tls/ws'), lookups], ['answered', 0])
  })
})
