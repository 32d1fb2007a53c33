/** When peer-exchange messages are sent (`peer-exchange.ts`): on a new link, soon after links have changed, and periodically. */
import type { Log } from '../../log.ts'
import type { PeerExchange } from './peer-exchange.ts'
import type { PeerId } from '../transport.ts'

/** Links change in bursts. One round of messages covers a whole burst. */
const ANNOUNCE_DELAY_MS = 1_000

export interface ExchangeScheduleHost {
  /** Absent if peer exchange is off. */
  exchange: PeerExchange | undefined
  log: Log
}

export class ExchangeSchedule {
  readonly #host: ExchangeScheduleHost
  #timer: NodeJS.Timeout | undefined
  #isStopped = false

  constructor(host: ExchangeScheduleHost) {
    this.#host = host
  }

  /** Never rejects. `leaving`: the link will be pruned. */
  async sendPeerListTo(peer: PeerId, leaving = false): Promise<void> {
    try {
      await this.#host.exchange?.sendPeerListTo(peer, leaving)
    } catch (error) {
      this.#host.log.debug({ peer, err: error }, 'peer exchange not sent')
    }
  }

  broadcastPeerList(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
    for (const peer of this.#host.exchange?.selectRecipients() ?? []) void this.sendPeerListTo(peer)
  }

  broadcastPeerListSoon(): void {
    if (!this.#isStopped)
      this.#timer ??= setTimeout(() => this.broadcastPeerList(), ANNOUNCE_DELAY_MS)
  }

  stop(): void {
    this.#isStopped = true
    clearTimeout(this.#timer)
  }
}
