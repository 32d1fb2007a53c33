/** Probes with real sockets on loopback. */
import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import type { AddressInfo, Server, Socket } from 'node:net'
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

  beforeEach(async () => {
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

  it('keeps its source port while nothing accepts it, so that a NAT needs one entry', async () => {
    const ports: (number | undefined)[] = []
    const onSocket = (message: unknown): void => {
      const { socket } = message as { socket: Socket }
      socket.on('connectionAttempt', () => queueMicrotask(() => ports.push(socket.localPort)))
    }
    const address = `/ip4/127.0.0.1/tcp/${await freePort()}`
    subscribe('net.client.socket', onSocket)
    try {
      for (let count = 0; count < 5; count++) assert.equal(await probe(address), 'refused')
    } finally {
      unsubscribe('net.client.socket', onSocket)
    }
    assert.deepEqual(
      ports,
      Array.from({ length: 5 }, () => ports[0] ?? 0),
    )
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
