/**
 * A list of all writes, with which the contents of a daemon are checked from outside.
 *
 * Every write either has its own value under its own key, or uses the token of what it has seen. So the list knows which
 * dots each write replaced, and can check exactly: an acknowledged put is there, unless a write that had seen it was made.
 * And nothing is there that an acknowledged write replaced, or that nobody wrote. A write without an answer may have
 * happened or not.
 */
import assert from 'node:assert/strict'
import { setTimeout as wait } from 'node:timers/promises'
import type { ControlClient } from '../../src/control/client/client.ts'
import { toBinaryString } from '../../src/core/dots/bytes.ts'
import { encodeToken } from '../../src/daemon/data/token.ts'
import type { Mutation, Written } from '../../src/api/daemon.ts'
import { bytes, contents } from './daemons.ts'

const VIOLATIONS_SHOWN = 10
const CONTESTED_KEYS = 12

interface Attempt {
  by: ControlClient
  key: string
  /** Absent for a delete. */
  value: string | undefined
  supersedes: string[]
  isAcknowledged: boolean
  /** Absent while it is not acknowledged, and for a delete that found nothing. */
  dot: string | undefined
}

/** Whether a write failed in a way that does not show if it happened. */
function unanswered(error: unknown): boolean {
  return error instanceof Error && error.name === 'HearsayError'
}

export class Ledger {
  readonly #attempts: Attempt[] = []
  #values = 0

  get acknowledged(): number {
    return this.#attempts.filter(({ isAcknowledged }) => isAcknowledged).length
  }

  /** A value that no other write has, with at least this many bytes. */
  value(bytesMin = 0): string {
    return `v${++this.#values}`.padEnd(bytesMin, '.')
  }

  /** Puts a key once that nobody else writes. False if the daemon did not answer. */
  async putOwn(
    client: ControlClient,
    key: string,
    options?: Parameters<ControlClient['put']>[2],
  ): Promise<boolean> {
    const attempt = this.#attempt(client, key, this.value(), [])
    return this.#acknowledge(attempt, () => client.put(bytes(key), bytes(attempt.value!), options))
  }

  /** Reads a key and replaces or deletes exactly what was seen. False if the daemon did not answer. */
  async replace(
    client: ControlClient,
    key: string,
    op: 'put' | 'delete' = 'put',
    valueBytes = 0,
  ): Promise<boolean> {
    let seen: { dots: string[]; token: string | undefined }
    try {
      const { entry } = await client.getAll(bytes(key))
      const dots = entry?.siblings.map(({ dot }) => `${dot.actor}:${dot.counter}`) ?? []
      seen = { dots, token: entry?.token }
    } catch (error) {
      if (unanswered(error)) return false
      throw error
    }
    // Without a token, a put would replace what the daemon has at that moment, which nobody here has seen.
    if (seen.token === undefined) return this.#putFirst(client, key, valueBytes)
    const options = { token: seen.token }
    if (op === 'delete') {
      const attempt = this.#attempt(client, key, undefined, seen.dots)
      return this.#acknowledge(attempt, () => client.delete(bytes(key), options))
    }
    const attempt = this.#attempt(client, key, this.value(valueBytes), seen.dots)
    return this.#acknowledge(attempt, () => client.put(bytes(key), bytes(attempt.value!), options))
  }

  /** A put that has seen nothing, and replaces nothing. */
  async #putFirst(client: ControlClient, key: string, valueBytes: number): Promise<boolean> {
    const attempt = this.#attempt(client, key, this.value(valueBytes), [])
    const token = encodeToken(toBinaryString(bytes(key)), [])
    return this.#acknowledge(attempt, () =>
      client.put(bytes(key), bytes(attempt.value!), { token }),
    )
  }

  /**
   * One writer: it has its own keys, and keys that all writers read, replace and delete. It ends when `more` returns false.
   * Without a pause between its writes, it takes all the CPU time that it can get.
   */
  async mixed(client: ControlClient, who: string, more: () => boolean, pauseMs = 0): Promise<void> {
    for (let i = 0; more(); i++) {
      const contested = `shared-${i % CONTESTED_KEYS}`
      const op = i % 7 === 6 ? 'delete' : 'put'
      const answered =
        i % 2 === 0
          ? await this.putOwn(client, `${who}-${i}`)
          : await this.replace(client, contested, op)
      if (!answered) return
      if (pauseMs > 0) await wait(pauseMs)
    }
  }

  /** Streams puts of keys that nobody else writes until `more` says no or the stream breaks. */
  async stream(
    client: ControlClient,
    prefix: string,
    more: () => boolean,
    valueBytes = 0,
  ): Promise<void> {
    const sent: Attempt[] = []
    try {
      const mutations = this.#mutations(client, prefix, more, sent, valueBytes)
      for await (const answer of client.write(mutations)) {
        if ('written' in answer) note(sent[answer.line - 1]!, answer.written)
      }
    } catch (error) {
      if (!unanswered(error)) throw error
    }
  }

  *#mutations(
    client: ControlClient,
    prefix: string,
    more: () => boolean,
    sent: Attempt[],
    valueBytes: number,
  ): Generator<Mutation> {
    while (more()) {
      const attempt = this.#attempt(client, `${prefix}${sent.length}`, this.value(valueBytes), [])
      sent.push(attempt)
      yield { op: 'put', key: bytes(attempt.key), value: bytes(attempt.value!) }
    }
  }

  #attempt(
    by: ControlClient,
    key: string,
    value: string | undefined,
    supersedes: string[],
  ): Attempt {
    const attempt = { by, key, value, supersedes, isAcknowledged: false, dot: undefined }
    this.#attempts.push(attempt)
    return attempt
  }

  async #acknowledge(attempt: Attempt, write: () => Promise<Written>): Promise<boolean> {
    try {
      note(attempt, await write())
      return true
    } catch (error) {
      if (unanswered(error)) return false
      throw error
    }
  }

  /** Asserts that a daemon that knows everything has what the writes left, and nothing else. */
  check(client: ControlClient, who: string): Promise<void> {
    return this.#checkOf(client, who, () => true)
  }

  /**
   * The same for a daemon that may not know the writes of others yet: it is checked against those that it acknowledged
   * itself.
   */
  checkOwn(client: ControlClient, who: string): Promise<void> {
    return this.#checkOf(client, who, (by) => by === client)
  }

  async #checkOf(
    client: ControlClient,
    who: string,
    mustKnow: (writer: ControlClient) => boolean,
  ): Promise<void> {
    const held = await contents(client)
    const isKnown = ({ by, isAcknowledged }: Attempt): boolean => isAcknowledged && mustKnow(by)
    const gone = new Map<string, boolean>()
    const mayBe = new Set<string>()
    // Dots that some write replaced, and whether this daemon certainly knows that.
    for (const attempt of this.#attempts) {
      const { supersedes, key, value } = attempt
      const surely = isKnown(attempt)
      for (const old of supersedes) gone.set(old, surely || gone.get(old) === true)
      if (!attempt.isAcknowledged && value !== undefined) mayBe.add(`${key}=${value}`)
    }
    const violations: string[] = []
    const acknowledged = new Set<string>()
    for (const attempt of this.#attempts) {
      const { dot, key, value } = attempt
      if (dot === undefined || value === undefined) continue
      acknowledged.add(dot)
      const found = held.get(key)?.get(dot)
      if (found === undefined && isKnown(attempt) && !gone.has(dot))
        violations.push(`lost: ${key}=${value} at ${dot}`)
      if (found !== undefined && found !== value) {
        violations.push(`changed: ${key} at ${dot} is ${found}, was ${value}`)
      }
    }
    for (const [key, siblings] of held) {
      for (const [dot, value] of siblings) {
        if (gone.get(dot) === true) violations.push(`came back: ${key}=${value} at ${dot}`)
        else if (!acknowledged.has(dot) && !mayBe.has(`${key}=${value}`)) {
          violations.push(`nobody wrote: ${key}=${value} at ${dot}`)
        }
      }
    }
    const text = violations.slice(0, VIOLATIONS_SHOWN).join('\n')
    assert.equal(violations.length, 0, `${who} holds what it should not:\n${text}`)
  }
}

function note(attempt: Attempt, { dot }: Written): void {
  attempt.isAcknowledged = true
  if (dot !== undefined) attempt.dot = `${dot.actor}:${dot.counter}`
}
