/**
 * Limits the requests in flight. Reads and writes have a lane each. So has each cause for which a
 * request may wait for other daemons, because the waits of one cause become hopeless together.
 *
 * A request is sent at once if its lane has room, without a timer, so also in a test with fake timers.
 */
import assert from 'node:assert/strict'

// Together with those of leases, these requests are fewer than the 512 that a socket of the daemon takes.
const NO_WAIT_REQUESTS_MAX = 32
/** A waiting lane takes no more of these slots than it leaves free, so one alone takes half. */
const WAITS_SHARED = 256
/** The further slots are for the first request of a lane. */
const WAITS_MAX = 320

/** As many as the daemon has in progress for one request. */
const SHARED_WRITES_MAX = 1_000
/** Their keys and values. With JSON's escapes, that stays below the 1 MiB that nginx accepts by default. */
const SHARED_BYTES_MAX = 256 * 1024
/** While so many calls are in flight, no request begins. More would be no faster, and all are in doubt after a crash of the daemon. */
const CALLS_IN_FLIGHT_MAX = 2_000
/** A large write waits until it fits into these bytes in flight, or is alone: the daemon refuses many at once. */
const BYTES_IN_FLIGHT_MAX = 16 * 1024 * 1024

export interface Load {
  bytes: number
  /** Consecutive jobs with the same value here may share a request. */
  sharesWith: object | undefined
}

/** A place in a lane. Clearing `job` withdraws it. */
export interface Ticket<Job> {
  job: Job | undefined
  next?: Ticket<Job> | undefined
}

interface Sender<Job> {
  /** Resolves with the timeout error if the daemon stayed silent. It never rejects. */
  send(jobs: Job[]): Promise<Error | undefined>
  /** The jobs that are in no lane yet, and may follow this one in its request. */
  followers(job: Job): Iterable<Job>
  /** Fails jobs that would only time out too. */
  abandon(unsent: Job[], timedOut: Job[], timeout: Error): void
}

class Lane<Job> {
  readonly waitTarget: string | undefined
  readonly inFlight = { requests: 0, calls: 0, bytes: 0 }
  /** How many requests have ended without a timeout. */
  answered = 0
  #first: Ticket<Job> | undefined
  #last: Ticket<Job> | undefined

  constructor(waitTarget?: string) {
    this.waitTarget = waitTarget
  }

  push(ticket: Ticket<Job>): void {
    if (this.#first === undefined) this.#first = ticket
    else this.#last!.next = ticket
    this.#last = ticket
  }

  peek(): Job | undefined {
    while (this.#first !== undefined && this.#first.job === undefined)
      this.#first = this.#first.next
    return this.#first?.job
  }

  shift(): Job {
    const job = this.peek()
    assert(job !== undefined, 'the lane is empty')
    this.#first!.job = undefined
    return job
  }
}

export class RequestQueue<Job extends Load> {
  readonly #sender: Sender<Job>
  readonly #noWait = { reads: new Lane<Job>(), writes: new Lane<Job>() }
  /** By cause. A lane is dropped when it has no job and no request. */
  readonly #waiting = new Map<string, Lane<Job>>()
  #waits = 0

  constructor(sender: Sender<Job>) {
    this.#sender = sender
  }

  add(ticket: Ticket<Job>, kind: 'reads' | 'writes', waitTarget?: string): void {
    let lane = waitTarget === undefined ? this.#noWait[kind] : this.#waiting.get(waitTarget)
    if (lane === undefined) this.#waiting.set(waitTarget!, (lane = new Lane(waitTarget)))
    lane.push(ticket)
    this.#dispatch(lane)
  }

  #dispatch(lane: Lane<Job>): void {
    for (let job = lane.peek(); job !== undefined; job = lane.peek()) {
      if (!this.#hasRoom(lane, job)) return
      void this.#send(lane, this.#takeRequest(lane))
    }
    if (lane.waitTarget !== undefined && lane.inFlight.requests === 0)
      this.#waiting.delete(lane.waitTarget)
  }

  #hasRoom({ waitTarget, inFlight: { requests, calls, bytes } }: Lane<Job>, job: Job): boolean {
    if (requests === 0) return waitTarget === undefined || this.#waits < WAITS_MAX
    const requestsMax = waitTarget === undefined ? NO_WAIT_REQUESTS_MAX : WAITS_SHARED - this.#waits
    if (requests >= requestsMax || calls >= CALLS_IN_FLIGHT_MAX) return false
    return job.bytes <= SHARED_BYTES_MAX || bytes + job.bytes <= BYTES_IN_FLIGHT_MAX
  }

  #takeRequest(lane: Lane<Job>): Job[] {
    const { sharesWith } = lane.peek()!
    if (sharesWith === undefined) return [lane.shift()]
    const jobs: Job[] = []
    let bytes = 0
    const fits = (job: Job | undefined): boolean =>
      job?.sharesWith === sharesWith &&
      jobs.length < SHARED_WRITES_MAX &&
      (jobs.length === 0 || bytes + job.bytes <= SHARED_BYTES_MAX)
    while (fits(lane.peek())) {
      const first = lane.shift()
      jobs.push(first)
      bytes += first.bytes
      for (const follower of this.#sender.followers(first)) {
        if (!fits(follower)) break
        jobs.push(follower)
        bytes += follower.bytes
      }
    }
    return jobs
  }

  async #send(lane: Lane<Job>, jobs: Job[]): Promise<void> {
    const answeredBefore = lane.answered
    this.#account(lane, jobs, 1)
    const timeout = await this.#sender.send(jobs)
    if (timeout === undefined) lane.answered++
    else if (lane.answered === answeredBefore) {
      // The daemon has answered nothing for a whole timeout. Each few of the other jobs would take that long again.
      const unsent: Job[] = []
      while (lane.peek() !== undefined) unsent.push(lane.shift())
      this.#sender.abandon(unsent, jobs, timeout)
    }
    this.#account(lane, jobs, -1)
    if (lane.waitTarget === undefined) return this.#dispatch(lane)
    // The lane that has had its slot goes last, so that the lanes take turns.
    this.#waiting.delete(lane.waitTarget)
    this.#waiting.set(lane.waitTarget, lane)
    for (const one of this.#waiting.values()) {
      if (this.#waits >= WAITS_MAX) break
      this.#dispatch(one)
    }
  }

  #account({ waitTarget, inFlight }: Lane<Job>, jobs: readonly Job[], sign: 1 | -1): void {
    inFlight.requests += sign
    inFlight.calls += sign * jobs.length
    for (const { bytes } of jobs) inFlight.bytes += sign * bytes
    if (waitTarget !== undefined) this.#waits += sign
    assert(this.#waits >= 0 && this.#waits <= WAITS_MAX, 'the waits exceed their slots')
  }
}
