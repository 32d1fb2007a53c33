/**
 * Limits the requests in flight. A *lane* is a FIFO queue with its own limit. Reads and writes that wait for no other
 * daemon have one lane each. Requests that may wait have a lane for each *wait target*, which identifies the daemons
 * that they wait for. So an unreachable daemon delays only the requests that need it.
 *
 * A request is sent at once if its lane has room. That needs no timer, so it also works in a test with fake timers.
 */
import assert from 'node:assert/strict'

// These limits and that of leases add up to fewer than the 512 requests that a socket of the daemon accepts at once.
const NO_WAIT_REQUESTS_MAX = 32
/** The lanes of wait targets share this many requests. None takes more than it leaves free, so one lane gets half. */
const WAITS_SHARED = 256
/** The slots beyond `WAITS_SHARED` are reserved for the first request of each lane. */
const WAITS_MAX = 320

/** One request carries at most as many writes as the daemon processes concurrently for a request. */
const SHARED_WRITES_MAX = 1_000
/**
 * Limits the keys and values of one shared request. With JSON's escapes, it stays below the 1 MiB that nginx accepts by
 * default.
 */
const SHARED_BYTES_MAX = 256 * 1024
/**
 * A lane sends no further request while this many of its calls are in flight. More would be no faster, and a crash of
 * the daemon leaves the outcome of each unknown.
 */
const CALLS_IN_FLIGHT_MAX = 2_000
/**
 * A large write waits until it fits into this limit or its lane is idle, because the daemon refuses many large writes
 * at once.
 */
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
  /** Returns the later writes of the job's keys. They are in no lane yet, and may be sent in the same request. */
  followers(job: Job): Iterable<Job>
  /** Fails the unsent jobs after a timeout, because they would time out too. */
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
  /** The lanes by wait target. A lane is dropped when it has no queued job and no request in flight. */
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
      // The daemon has answered nothing for a whole timeout. The queued jobs fail now, or each group of them would wait
      // that long again.
      const unsent: Job[] = []
      while (lane.peek() !== undefined) unsent.push(lane.shift())
      this.#sender.abandon(unsent, jobs, timeout)
    }
    this.#account(lane, jobs, -1)
    if (lane.waitTarget === undefined) return this.#dispatch(lane)
    // The lane whose request has ended moves to the back, so that free slots go round-robin.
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
