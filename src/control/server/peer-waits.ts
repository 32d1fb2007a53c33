/**
 * The requests that wait for other daemons. In a partition such a wait is hopeless, so it must
 * neither take the slot of a request that can be served, nor outlast a stopping server.
 */
import type { FastifyReply } from 'fastify'
import type { HearsayError } from '../../errors.ts'
import { APPLIED_HEADER } from '../format/headers.ts'
import { onRequestEnd } from './request-end.ts'

type Interrupt = (error: HearsayError) => void

export class PeerWaits {
  /** The waits before which a request has read and written nothing, the oldest first. */
  readonly #repeatable = new Set<Interrupt>()
  readonly #confirmations = new Set<() => void>()
  #hasGivenUp = false
  #stopped: HearsayError | undefined

  /** For a wait at the start of a request. Throws OVERLOADED or STOPPING if it is interrupted. */
  repeatable<T>(reply: FastifyReply, wait: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const forget = (): void => void this.#repeatable.delete(reject)
      this.#repeatable.add(reject)
      onRequestEnd(reply, forget)
      wait.finally(forget).then(resolve, reject)
      if (this.#stopped !== undefined) reject(this.#stopped)
    })
  }

  /** For the wait of a write that is applied. Undefined if the server has stopped before its end. */
  confirmation<T>({ request, raw }: FastifyReply, wait: Promise<T>): Promise<T | undefined> {
    if (request.headers[APPLIED_HEADER] !== undefined && request.raw.httpVersion === '1.1')
      raw.writeProcessing()
    return new Promise((resolve, reject) => {
      const giveUp = (): void => resolve(undefined)
      this.#confirmations.add(giveUp)
      wait.finally(() => this.#confirmations.delete(giveUp)).then(resolve, reject)
      if (this.#hasGivenUp) giveUp()
    })
  }

  /** Ends the oldest repeatable wait, which is the least likely to succeed. False if there is none. */
  evictOldest(error: HearsayError): boolean {
    const [oldest] = this.#repeatable
    if (oldest === undefined) return false
    this.#repeatable.delete(oldest)
    oldest(error)
    return true
  }

  /** Ends the repeatable waits, also later ones. */
  stop(error: HearsayError): void {
    this.#stopped = error
    for (const interrupt of this.#repeatable) interrupt(error)
  }

  /** Ends the waits for confirmations, also later ones. */
  giveUpConfirmations(): void {
    this.#hasGivenUp = true
    for (const giveUp of this.#confirmations) giveUp()
  }
}
