/**
 * At every message and broadcast: bounds of size; it tells of durable mutations only (R6), and supersedes nothing but what
 * its mutation had observed (R1). Peers and writers are told nothing while memory is ahead of the disk (R18).
 */
import { toBinaryString } from '../../../src/core/dots/bytes.ts'
import { decodeGossip } from '../../../src/core/gossip/codec.ts'
import { decodeLinkMessage } from '../../../src/core/wire/link.ts'
import { GOSSIP_BYTES_MAX, MESSAGE_BYTES_MAX } from '../../../src/net/transport.ts'
import { hash } from '../fleet.ts'
import { short } from '../fleet-text.ts'
import type { SimNode } from '../fleet.ts'
import { check, CheckFailure } from './check-failure.ts'
import type { Knowledge } from './knowledge.ts'

/** First bytes of the messages that tell of the sender's own counters. */
const DIGEST_TYPES = new Set([3, 4])
/** Messages that say nothing of the map, or of single writes whose confirmation has checks of its own. */
const NOT_OF_THE_MAP = /^(hello|refused|neighbours|member|cover)/

export class Messages {
  readonly #known: Knowledge

  constructor(known: Knowledge) {
    this.#known = known
  }

  checkSynced(node: SimNode, what: string): void {
    if (!this.#isAheadOfDisk(node)) return
    // A node whose store has failed serves its peers from memory.
    const isExcused = this.#known.fleet.audit.excusesFor('commits', {
      'store-failed': node.live.storeFailed !== undefined,
    })
    check(isExcused, 'synced first', () => {
      return `${node.id} ${what} while it shows a commit that is not on its disk (R18)`
    })
  }

  #isAheadOfDisk(node: SimNode): boolean {
    const { committed } = this.#known.account(node)
    return (committed?.number ?? 0) > node.disk.durable
  }

  checkSent(node: SimNode, bytes: Uint8Array): void {
    check(bytes.length <= MESSAGE_BYTES_MAX, 'bounds', () => {
      return `${node.id} sends a message of ${bytes.length} bytes`
    })
    if (this.#isAheadOfDisk(node)) {
      const sent = decodeLinkMessage(bytes)
      const type = typeof sent === 'string' ? sent : sent.type
      if (!NOT_OF_THE_MAP.test(type)) this.checkSynced(node, `sends ${type}`)
    }
    if (!DIGEST_TYPES.has(bytes[0]!)) return
    const message = decodeLinkMessage(bytes)
    if (typeof message === 'string') {
      throw new CheckFailure('bounds', `${node.id} sends a digest that is ${message}`)
    }
    if (message.type !== 'digestAsk' && message.type !== 'digestAnswer') return
    const { actor, head } = message.body
    const durable = this.#known.facts.heads.get(toBinaryString(actor)) ?? 0
    check(head <= durable || this.#known.excuses(node), 'durable first', () => {
      return `${node.id} tells of its counter ${head}, ${durable} is durable (R6)`
    })
  }

  checkPublished(bytes: Uint8Array): void {
    const deltas = decodeGossip(bytes, hash)
    const fits = deltas !== undefined && bytes.length <= GOSSIP_BYTES_MAX
    check(fits, 'bounds', () => 'a broadcast does not decode or is too large')
    for (const { dot, item, supersedes } of deltas) {
      const fact = this.#known.facts.get(dot)
      check(fact?.executed === true, 'durable first', () => {
        return `${short(dot)} was broadcast before it was durable (R6)`
      })
      // Superseded within its own commit, so its origin never stored it; but its broadcast may arrive alone.
      if (item !== undefined && fact.item === undefined) {
        fact.item = item
        fact.dead = true
      }
      for (const gone of supersedes) {
        const old = this.#known.facts.get(gone)
        // A put without an item was superseded within its own commit.
        const dead =
          old?.dead === true ||
          (old?.executed === true && old.item === undefined) ||
          this.#known.excuses(undefined, gone.actor)
        check(dead, 'observed', () => {
          return `${short(dot)} is told to supersede ${short(gone)}, which it had not observed (R1)`
        })
      }
    }
  }
}
