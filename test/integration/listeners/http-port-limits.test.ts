/** The limits of the HTTP port, with small values, against clients that are slow or many. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import type { Socket } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { ControlClient } from '../../../src/control/client/client.ts'
import type { PortLimits } from '../../../src/control/port/limits.ts'
import { startHttpPort } from '../../../src/control/port/port.ts'
import type { HttpPort } from '../../../src/control/port/port.ts'
import { RequestMemoryBudget, MemoryReservation } from '../../../src/core/memory/request-memory.ts'
import { certify, lackOfOpenssl } from '../../harness/certificates.ts'
import { coded, silent, utf8 } from '../../harness/control.ts'
import { skipBecause } from '../../harness/daemons.ts'
import { clear, describeOneMap } from '../../harness/each-map.ts'
import { until } from '../../harness/waits.ts'

const TOKEN = 't'.repeat(32)
const MiB = 1024 * 1024
const lack = lackOfOpenssl()

const head = (line: string, token = TOKEN, more = ''): string =>
  `${line} HTTP/1.1\r\nhost: a\r\nauthorization: Bearer ${token}\r\n${more}\r\n`

describeOneMap('the HTTP server on a TCP port', (served) => {
  const sockets: Socket[] = []
  let directory: string
  let port: HttpPort | undefined

  before(() => (directory = mkdtempSync(path.join(tmpdir(), 'hs-'))))
  after(() => rmSync(directory, { recursive: true }))
  beforeEach(() => clear(served))
  afterEach(async () => {
    for (const socket of sockets.splice(0)) socket.destroy()
    await port?.close()
    port = undefined
  })

  async function start(limits: Partial<PortLimits>, tls = {}): Promise<ControlClient> {
    const tokenFile = path.join(directory, 'token')
    writeFileSync(tokenFile, TOKEN, { mode: 0o600 })
    port = await startHttpPort({
      daemon: served.daemon,
      version: '1',
      log: { ...silent, warn() {} },
      http: { listen: '127.0.0.1:0', tokens: [{ file: tokenFile, access: 'write' }], ...tls },
      watchersMax: 4,
      limits: { checkMs: 10, ...limits },
    })
    return new ControlClient({ url: port.status().url, tokenFile })
  }

  async function open(text = '', localAddress = '127.0.0.1') {
    const { port: number } = new URL(port!.status().url)
    const socket = connect({ host: '127.0.0.1', port: Number(number), localAddress })
    sockets.push(socket.on('error', () => undefined))
    const closed = new Promise((resolve) => socket.once('close', resolve))
    const raw = { socket, closed, received: '' }
    socket.on('data', (chunk) => (raw.received += String(chunk)))
    await once(socket, 'connect')
    socket.write(text)
    return raw
  }

  it('evicts unauthenticated connections from the IP address with the most connections', async function () {
    if (process.platform !== 'linux') skipBecause(this, 'needs the address 127.0.0.2')
    const client = await start({ connectionsMax: 4 })
    const watch = (await client.watch(utf8('')))[Symbol.asyncIterator]()
    const slow = await open()
    for (let i = 0; i < 10; i++) await open('', '127.0.0.2')
    await until('the flood is cut', () => port!.status().rejectedConnections === 8)
    assert.equal(port!.status().clients, 4)
    slow.socket.write(head('GET /v1/ready'))
    await until('the slow client is served', () => slow.received.startsWith('HTTP/1.1 200'))
    await client.put(utf8('k'), utf8('v'))
    assert.equal((await watch.next()).done, false)
    await watch.return?.()
  })

  it('drops idle connections and slow requests, but keeps an idle write stream open', async () => {
    await start({ headersMs: 400, bodyMs: 100 })
    const stream = await open(head('POST /v1/write', TOKEN, 'transfer-encoding: chunked\r\n'))
    const body = await open(`${head('PUT /v1/keys/k', TOKEN, 'content-length: 9\r\n')}x`)
    const later = await open(`${head('GET /v1/ready')}GET /v1/ready HTTP/1.1\r\n`)
    const all = [body, later, await open(), await open('GET / HT')]
    await Promise.all(all.map(({ closed }) => closed))
    assert.match(later.received, /200 OK.*408 Request Timeout/s)
    assert.equal(served.map.get(utf8('k')), undefined)
    assert.equal(stream.socket.destroyed, false)
  })

  it(`closes an unfinished TLS handshake on timeout and on shutdown${lack}`, async function () {
    if (lack !== '') this.skip()
    const files = { tlsCertFile: `${directory}/tls.crt`, tlsKeyFile: `${directory}/tls.key` }
    certify(files)
    await start({ headersMs: 50 }, files)
    await (
      await open('\u0016')
    ).closed
    await port!.close()
    await start({}, files)
    const { closed } = await open('\u0016')
    await until('it is accepted', () => port!.status().clients === 1)
    await Promise.all([port!.close(), closed])
    assert.equal(port!.status().timeouts, 0)
    port = undefined
  })

  it('disconnects a client that sends several wrong tokens or pipelines too many requests', async () => {
    await start({ wrongTokensMax: 2, pipelinedMax: 3 })
    const guesser = await open(head('GET /v1/ready', 'a') + head('GET /v1/ready', 'b'))
    await guesser.closed
    assert.equal(guesser.received.match(/HTTP\/1.1 401/g)?.length, 2)
    await (
      await open(head('GET /v1/watch') + head('GET /v1/ready').repeat(5))
    ).closed
    assert.equal(port!.status().rejectedConnections, 1)
  })

  /** Requests a value that is larger than the socket buffers, and does not read the response. */
  async function stallReader(): Promise<void> {
    await served.map.put(utf8('large'), Buffer.alloc(16 * MiB))
    const { socket } = await open(head('GET /v1/keys/large'))
    socket.pause()
    await until('the response has begun', () => socket.bytesRead > 0)
  }

  it('rejects requests while the send buffers are full', async () => {
    const client = await start({ unsentBytesMax: MiB })
    await stallReader()
    await assert.rejects(
      client.ready().then(() => client.id()),
      coded('OVERLOADED'),
    )
  })

  it('disconnects a client that stops reading, and frees the send buffers', async () => {
    const limits = { unsentBytesMax: MiB, readStallMs: 500, readBytesPerSecondMin: Infinity }
    const client = await start(limits)
    await stallReader()
    await until('the reader is gone', () => port!.status().timeouts === 1)
    await client.id()
  })

  it('leaves half of the watcher slots to Unix socket clients', async () => {
    const client = await start({})
    const ended = new AbortController()
    const watch = () => client.watch(utf8(''), { signal: ended.signal })
    await Promise.all([watch(), watch()])
    await assert.rejects(watch(), coded('OVERLOADED', /half of limits.watchersMax/))
    ended.abort()
    await until('they have gone', () => port!.status().clients === 0)
    const again = await open(head('GET /v1/watch'))
    await until('a watch begins', () => again.received.startsWith('HTTP/1.1 200'))
  })

  it('knows how little memory the machine has, as the Unix socket does', () => {
    const whole = new RequestMemoryBudget()
    const onMachine = (): number => 20 * MiB
    whole.setFreeMemoryProbe(() => ({ heap: 100 * MiB, all: 100 * MiB, onMachine }))
    const port = new RequestMemoryBudget(whole)
    assert.ok(port.fitsOnMachine(20 * MiB) && !port.fitsOnMachine(21 * MiB))
    assert.equal(port.transitShortfall(16 * MiB, 4), 12 * MiB)
  })

  it('leaves half of the request memory to Unix socket clients', () => {
    const whole = new RequestMemoryBudget()
    whole.setFreeMemoryProbe(() => ({ heap: 100 * MiB, all: 100 * MiB }))
    const half = new RequestMemoryBudget(whole)
    const footprint = (size: number) => ({ heap: size * MiB, external: 0 })
    const first = new MemoryReservation(half)
    assert.ok(first.grow(footprint(40)))
    assert.ok(!new MemoryReservation(half).grow(footprint(20)))
    assert.ok(whole.fits(footprint(50)) && !whole.fits(footprint(70)))
    first.release()
    assert.ok(new MemoryReservation(half).grow(footprint(50)))
  })
})
