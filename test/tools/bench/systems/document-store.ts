/** A store of JSON documents with a hub and a shop, as the workload `shop` uses it. All its requests are plain HTTP. */
import assert from 'node:assert/strict'
import { Agent, request } from 'node:http'
import type { IncomingMessage, RequestOptions } from 'node:http'
import { text } from 'node:stream/consumers'
import type { Document } from '../documents.ts'
import type { Server } from './server.ts'

export interface Site {
  readonly server: Server
  /** Rejects until the site takes writes. */
  open(): Promise<unknown>
  put(document: Document): Promise<unknown>
  get(key: string): Promise<string>
  load(documents: readonly Document[]): Promise<void>
  count(): Promise<number>
  /** Declares an index, where that is needed. */
  index(field: string): Promise<unknown>
  /** Reads the products with this text in a field, and returns their number. */
  find(field: string, value: string): Promise<number>
  /** Has a line with the key of each change from now on. */
  feed(): Promise<IncomingMessage>
}

export interface DocumentStore {
  readonly name: string
  /** `port` is where the hub listens, and `relayPort` where the shop reaches it. */
  startHub(port: number, relayPort: number): Site
  startShop(port: number, relayPort: number): Site
}

export class Http {
  readonly #options: RequestOptions

  constructor(options: RequestOptions) {
    this.#options = { ...options, agent: new Agent({ keepAlive: true }) }
  }

  send(method: string, path: string, body?: string, type?: string): Promise<IncomingMessage> {
    const headers = type === undefined ? {} : { 'content-type': type }
    return new Promise((resolve, reject) => {
      request({ ...this.#options, method, path, headers }, resolve)
        .on('error', reject)
        .end(body)
    })
  }

  async ask(method: string, path: string, body?: string, type?: string): Promise<string> {
    const response = await this.send(method, path, body, type)
    const answer = await text(response)
    assert.ok(response.statusCode! < 300, `${method} ${path}: ${response.statusCode} ${answer}`)
    return answer
  }
}
