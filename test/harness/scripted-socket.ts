/** An HTTP server on a unix socket, whose answers the test gives. It shows what a client sends, and how it reacts. */
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { ControlClient } from '../../src/control/client/client.ts'
import { VERSION } from '../../src/version.ts'
import { turnsUntil } from './turns.ts'

export interface Exchange {
  request: IncomingMessage
  /** It has the headers that every answer of a daemon has. */
  response: ServerResponse
}

/** Create it in a `describe`. Each of its tests gets a new server. */
export class ScriptedSocket {
  socketPath!: string
  client!: ControlClient
  #server!: Server
  #unanswered: Exchange[] = []

  constructor() {
    beforeEach(async () => {
      this.socketPath = path.join(mkdtempSync(path.join(tmpdir(), 'hearsay-scripted-')), 'socket')
      this.client = new ControlClient({ socketPath: this.socketPath })
      this.#unanswered = []
      this.#server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
        response.setHeader('hearsay-version', VERSION).setHeader('hearsay-completeness', 'complete')
        this.#unanswered.push({ request, response })
      })
      await once(this.#server.listen(this.socketPath), 'listening')
    })
    afterEach(() => {
      this.#server.close().closeAllConnections()
      rmSync(path.dirname(this.socketPath), { recursive: true })
    })
  }

  async next(): Promise<Exchange> {
    await turnsUntil('a request arrived', () => this.#unanswered.length > 0)
    return this.#unanswered.shift()!
  }

  /** Answers the request of a call, and returns the result of the call. */
  async answer<T>(call: Promise<T>, body: string | Buffer, status = 200, headers = {}): Promise<T> {
    const { response } = await this.next()
    response.writeHead(status, headers).end(body)
    return call
  }
}
