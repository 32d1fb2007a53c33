/** The links of a daemon with the peer `b`, over connections in memory. */
import assert from 'node:assert/strict'
import { LINK_PROTOCOL } from '../../../src/net/link/link.ts'
import { Links } from '../../../src/net/link/links.ts'
import { createTransportCounters } from '../../../src/net/transport.ts'
import { notingLog } from '../../integration/contract/libp2p-world.ts'
import type { LogLine } from '../../integration/contract/libp2p-world.ts'
import { turns } from '../../harness/turns.ts'
import { MemoryConnection } from './memory-connection.ts'
import type { Ends } from './memory-connection.ts'

export const TUNING = {
  linkSetupMs: 4_000,

  pingAfterMs: 15_000,
  settleMs: 1_000,
  reopenMs: 100,
}
export const ROLES = ['leader', 'follower'] as const

export class MemoryLinks {
  readonly links: Links
  readonly events: string[] = []
  readonly log: LogLine[] = []
  readonly counters = createTransportCounters()
  readonly #lines: MemoryConnection[] = []

  constructor(role: (typeof ROLES)[number]) {
    this.links = new Links({
      self: role === 'leader' ? 'a' : 'c',
      connections: () => this.#lines.map(({ connection }) => connection),
      tuning: TUNING,
      counters: this.counters,
      events: {
        onLinkUp: () => this.events.push('up'),
        onLinkDown: (_peer, reason, stable) =>
          this.events.push(`down${stable ? ', was stable' : ''}: ${reason}`),
        onMessageReceived: (peer, bytes) =>
          this.events.push(`${peer} says ${String(Buffer.from(bytes))}`),
        onConnectionsChanged: () => this.events.push('connections changed'),
      },
      log: notingLog(this.log),
    })
  }

  /** `nonce` is that of the process at the other end. The nth connection comes from port n. */
  connect(nonce?: string, line = new MemoryConnection()): MemoryConnection {
    line.remoteAddr = `/ip4/10.0.0.2/tcp/${this.#lines.push(line)}`
    line.addEventListener('close', () => this.links.onConnectionClosed(line.connection))
    if (nonce !== undefined) this.links.onHandshakeDone('b', line.remoteAddr, nonce)
    this.links.onConnectionOpened(line.connection)
    return line
  }

  /** The peer opens its stream of the link. */
  async peerOpens(line: MemoryConnection): Promise<Ends> {
    const ends = await line.peerOpens(LINK_PROTOCOL)
    this.links.onStreamOpened(ends.near, line.connection)
    await turns()
    return ends
  }

  /** A new connection with a link that is up. */
  async link(nonce?: string): Promise<{ line: MemoryConnection; ours: Ends; theirs: Ends }> {
    const line = this.connect(nonce)
    const theirs = await this.peerOpens(line)
    assert.equal(this.events.pop(), 'up')
    return { line, theirs, ours: line.opened(LINK_PROTOCOL)[0]! }
  }

  /** What became of each connection, in their order. */
  fates(): string[] {
    const carrier = this.links.connectionTo('b')
    return this.#lines.map((line) => (line.connection === carrier ? 'linked' : line.fate))
  }
}
