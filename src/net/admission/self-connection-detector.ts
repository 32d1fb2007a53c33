/** Handshakes with the identity of this process: with itself, or with another process that runs on a copy of its data. */
import { addressWithoutPeerId } from '../address/addresses.ts'
import type { HandshakeListener } from './admission.ts'
import type { Log } from '../../log.ts'

export interface SelfConnectionDetectorHost {
  /** The start nonce of this process, hexadecimal. */
  nonce: string
  log: Log
  duplicate(address: string, startedLater: boolean): void
}

export class SelfConnectionDetector {
  readonly #host: SelfConnectionDetectorHost
  /** Addresses that led to this process. */
  readonly #addresses = new Set<string>()

  constructor(host: SelfConnectionDetectorHost) {
    this.#host = host
  }

  isOwnAddress(address: string): boolean {
    return this.#addresses.has(addressWithoutPeerId(address))
  }

  onHandshake({ address, direction }: Parameters<HandshakeListener>[0], nonce: string): void {
    if (nonce === this.#host.nonce) {
      if (direction === 'outbound') this.#addresses.add(addressWithoutPeerId(address))
      return
    }
    const startedLater = nonce < this.#host.nonce
    this.#host.log.error(
      { code: 'DUPLICATE_IDENTITY', address, startedLater },
      'another process runs with the identity of this one',
    )
    queueMicrotask(() => this.#host.duplicate(address, startedLater))
  }
}
