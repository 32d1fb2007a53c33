/** A FIN waits behind the data of a stalled link, so only a reset tells the peer at once that the link was given up. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import type { AddressInfo, Socket } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { DialTransportOptions, Logger } from '@libp2p/interface'
import { multiaddr } from '@multiformats/multiaddr'
import { WebSocketServer } from 'ws'
import { dial } from '../../../src/net/websocket/dial.ts'
import { certify, lackOfOpenssl } from '../../harness/certificates.ts'

const ignore = (): void => undefined
const SILENT = Object.assign(() => undefined, { error: ignore, trace: ignore }) as unknown as Logger

describe('a dialled WebSocket that is aborted', () => {
  let directory: string
  before(() => (directory = mkdtempSync(path.join(tmpdir(), 'hs-'))))
  after(() => rmSync(directory, { recursive: true }))

  function certificate(): { cert: Buffer; key: Buffer } {
    const tlsCertFile = path.join(directory, 'hub.crt')
    const tlsKeyFile = path.join(directory, 'hub.key')
    certify({ tlsCertFile, tlsKeyFile }, '127.0.0.1')
    return { cert: readFileSync(tlsCertFile), key: readFileSync(tlsKeyFile) }
  }

  for (const protocols of ['ws', 'tls/ws']) {
    it(`resets its TCP connection: ${protocols}`, async function () {
      if (protocols !== 'ws' && lackOfOpenssl() !== '') this.skip()
      const pair = protocols === 'ws' ? undefined : certificate()
      const server = pair === undefined ? createServer() : createHttpsServer(pair)
      const webSockets = new WebSocketServer({ server })
      await once(server.listen(0, '127.0.0.1'), 'listening')
      try {
        const { port } = server.address() as AddressInfo
        const upgraded = once(server, 'upgrade')
        const connection = await dial(
          multiaddr(`/ip4/127.0.0.1/tcp/${port}/${protocols}`),
          {
            signal: new AbortController().signal,
            upgrader: { upgradeOutbound: (raw: unknown) => raw },
          } as unknown as DialTransportOptions,
          { connectTimeoutMs: 60_000, readCa: pair && (() => pair.cert) },
          SILENT,
        )
        const [, socket] = (await upgraded) as [unknown, Socket]
        connection.abort(new Error('replaced'))
        await assert.rejects(once(socket, 'close'), { code: 'ECONNRESET' })
      } finally {
        webSockets.close()
        server.close()
      }
    })
  }
})
