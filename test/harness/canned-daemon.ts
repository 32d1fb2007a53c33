/** A control socket that gives the answers of the test, for states that a real daemon takes long to reach. */
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { text } from 'node:stream/consumers'
import { run } from '../../src/cli/run.ts'
import { COMPLETENESS_HEADER, VERSION_HEADER } from '../../src/control/format/headers.ts'
import { VERSION } from '../../src/version.ts'
import { PretendedProcess } from './pretended-process.ts'
import type { Shown } from './typing.ts'

class CannedDaemon {
  dir = ''
  socket = ''
  /** By path. A list is sent as lines of JSON. A function gets the response, and answers by itself. */
  answers: Record<string, object | ((response: ServerResponse) => void)> = {}
  /** Method, target and body of each request. */
  asked: string[] = []
  #server: Server | undefined

  async open(): Promise<void> {
    this.dir = mkdtempSync(path.join(tmpdir(), 'hs-'))
    this.socket = path.join(this.dir, 'socket')
    this.answers = { '/v1/id': { version: VERSION } }
    this.asked = []
    this.#server = createServer((request, response) => void this.#answer(request, response))
    await once(this.#server.listen(this.socket), 'listening')
  }

  close(): void {
    this.#server?.close().closeAllConnections()
    rmSync(this.dir, { recursive: true, force: true })
  }

  /** Types a command of `hearsay`, and reads its output slowly. */
  type(line: string, own = new PretendedProcess('pipes')): Promise<Shown> {
    own.stdout.isSlow = true
    return own.during(async ({ stdout, stderr }) => {
      const code = await run(['--socket', this.socket, ...line.split(' ')])
      return { code, out: stdout.text, err: stderr.text }
    })
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { method, url = '' } = request
    this.asked.push(`${method} ${url} ${await text(request)}`.trim())
    response.setHeader(VERSION_HEADER, VERSION).setHeader(COMPLETENESS_HEADER, 'complete')
    response.setHeader('content-type', 'application/json')
    const answer = this.answers[url.split('?')[0]!]
    if (typeof answer === 'function') answer(response)
    else if (answer === undefined)
      response.writeHead(404).end('{"code":"NOT_FOUND","message":"not there"}')
    else
      response.end(
        [answer]
          .flat()
          .map((line) => JSON.stringify(line))
          .join('\n'),
      )
  }
}

/** For a suite: each test has a new socket. */
export function useCannedDaemon(): CannedDaemon {
  const daemon = new CannedDaemon()
  beforeEach(() => daemon.open())
  afterEach(() => daemon.close())
  return daemon
}
