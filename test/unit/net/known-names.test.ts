import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { createServer } from 'node:tls'
import { KnownNames } from '../../../src/net/connect/known-names.ts'
import { openSocket } from '../../../src/net/websocket/open-socket.ts'
import { certify, lackOfOpenssl } from '../../harness/certificates.ts'
import { notingLog } from '../../integration/contract/libp2p-world.ts'

describe('the names that have led to a link', () => {
  let directory: string
  let file: string
  let dns: () => Promise<string[]>
  let names: KnownNames

  const answer = (...addresses: string[]): void => void (dns = () => Promise.resolve(addresses))
  const fail = (): void => void (dns = () => Promise.reject(new Error('EAI_AGAIN')))
  const resolve = async (name = 'hub.test'): Promise<string[]> =>
    (await names.resolve(name)).map(({ address }) => address)

  async function open(): Promise<void> {
    names = new KnownNames(file, notingLog([]), async () =>
      (await dns()).map((address) => ({ address, family: 4 })),
    )
    await names.load()
  }

  async function restart(): Promise<void> {
    await names.close()
    await open()
  }

  beforeEach(async () => {
    directory = mkdtempSync(path.join(tmpdir(), 'hearsay-names-'))
    file = path.join(directory, 'names.json')
    await open()
    answer('192.0.2.1', '3fff::1')
    await resolve()
    names.onLinked('hub.test', '192.0.2.1')
  })

  afterEach(async () => {
    await names.close()
    rmSync(directory, { recursive: true })
  })

  it('fall back to their last addresses, also after a restart', async () => {
    fail()
    assert.deepEqual(await resolve(), ['192.0.2.1', '3fff::1'])
    await restart()
    assert.deepEqual(await resolve(), ['192.0.2.1', '3fff::1'])
  })

  it('follow DNS while it answers, and keep the address of the link beside that of a portal', async () => {
    answer('10.0.0.1')
    assert.deepEqual(await resolve(), ['10.0.0.1'])
    await restart()
    fail()
    assert.deepEqual(await resolve(), ['10.0.0.1', '192.0.2.1'])
  })

  it('do not wait for a lookup that hangs, and use its late answer the next time', async () => {
    let respond!: (addresses: string[]) => void
    dns = () => new Promise((settle) => (respond = settle))
    assert.deepEqual(await resolve(), ['192.0.2.1', '3fff::1'])
    respond(['192.0.2.2'])
    await new Promise(setImmediate)
    fail()
    assert.deepEqual(await resolve(), ['192.0.2.2', '192.0.2.1'])
  })

  it('do not include a name that has only resolved', async () => {
    await resolve('other.test')
    fail()
    await assert.rejects(resolve('other.test'), /EAI_AGAIN/)
  })

  it('are bounded, and the oldest is forgotten', async () => {
    for (let i = 0; i < 2_000; i++) names.onLinked(`hub${i}.test`, '192.0.2.9')
    await restart()
    fail()
    assert.deepEqual(await resolve('hub1999.test'), ['192.0.2.9'])
    await assert.rejects(resolve(), /EAI_AGAIN/)
  })

  it('are forgotten if their file is damaged, which is moved aside', async () => {
    await names.close()
    writeFileSync(file, readFileSync(file, 'utf8').replace('192.0.2.1', 'no address'))
    await open()
    fail()
    await assert.rejects(resolve(), /EAI_AGAIN/)
    assert.ok(existsSync(`${file}.damaged`))
  })

  it(`are still checked by TLS${lackOfOpenssl()}`, async function () {
    if (lackOfOpenssl() !== '') this.skip()
    const files = { tlsCertFile: `${file}.crt`, tlsKeyFile: `${file}.key` }
    const cert = certify(files, '127.0.0.1', 'hub.localhost')
    const server = createServer({ cert, key: readFileSync(files.tlsKeyFile) }, (socket) =>
      socket.end(),
    )
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const { port } = server.address() as AddressInfo
    const settings = {
      connectTimeoutMs: 30_000,
      caSetting: '',
      readCa: () => cert,
      resolve: names.resolve,
    }
    const connectTo = async (name: string): Promise<void> => {
      names.onLinked(name, '127.0.0.1')
      const url = new URL(`wss://${name}:${port}`)
      const socket = await openSocket(url, settings, new AbortController().signal)
      socket.destroy()
    }
    fail()
    try {
      await connectTo('hub.localhost')
      await assert.rejects(connectTo('other.localhost'), /TLS failed.*altnames/)
    } finally {
      server.close()
    }
  })
})
