/** A daemon that is told that its machine has 256 MiB. `npm run campaign -- vm` has a kernel enforce that. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { request } from 'node:http'
import type { ClientRequest, IncomingMessage } from 'node:http'
import path from 'node:path'
import { text } from 'node:stream/consumers'
import { bytes, until, useFleet } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'

const MiB = 1024 * 1024
const PATCH = [
  `process.getBuiltinModule('os').totalmem=()=>${256 * MiB}`,
  `process.getBuiltinModule('module').syncBuiltinESMExports()`,
].join(';')
const MACHINE = `NODE_OPTIONS=--max-semi-space-size=1 --import=data:text/javascript,${PATCH}`

describe('a daemon on a small machine', () => {
  const fleet = useFleet()
  let daemon: TestDaemon
  const opened: ClientRequest[] = []

  beforeEach(async () => (daemon = await fleet().start({ wrap: ['env', MACHINE] })))
  afterEach(() => opened.splice(0).forEach((one) => one.destroy()))

  function open(method: string, route: string, headers = {}): ClientRequest {
    const target = { socketPath: path.join(daemon.dir, 's'), path: `/v1/${route}`, agent: false }
    opened.push(request({ ...target, method, headers }).on('error', () => undefined))
    return opened.at(-1)!
  }

  async function responseTo(sent: ClientRequest): Promise<IncomingMessage> {
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    return response.on('error', () => undefined)
  }

  it('refuses readers that it has no memory for, and disconnects stalled ones so that others go on', async () => {
    const put = (key: string) => daemon.client.put(bytes(key), new Uint8Array(3 * MiB))
    await put('config')
    // A garbage collection can end the shortage, and without one no client is disconnected.
    await until('a stalled client to be disconnected', async () => {
      let response: IncomingMessage
      do response = await responseTo(open('GET', 'export').end())
      while (response.statusCode === 200)
      assert.match(await text(response), /OVERLOADED.*free memory of this machine/)
      return daemon.log.includes('it has stopped reading')
    })
    await until('room for a large value', () => put('other').then(Boolean, () => false))
  })

  it('counts an upload of unknown length among the large ones', async () => {
    const upload = async (size: number): Promise<[number | undefined, string]> => {
      const sent = open('PUT', 'keys/chunked')
      sent.write(new Uint8Array(size))
      const response = await responseTo(sent.end())
      return [response.statusCode, await text(response)]
    }
    assert.equal((await upload(6 * MiB))[0], 200)
    // The invitation shows that the request has arrived.
    const other = open('PUT', 'keys/other', { 'content-length': 16 * MiB, expect: '100-continue' })
    await once(other, 'continue')
    const progress = setInterval(() => other.write('x'), 500)
    other.on('close', () => clearInterval(progress))
    assert.equal((await upload(1_000))[0], 200)
    const [status, body] = await upload(16 * MiB)
    assert.equal(status, 503)
    assert.match(body, /too many large values/)
  })
})
