/** WAIT: which requests the peers get about the writes of a client, and how often. */
import assert from 'node:assert/strict'
import type { Clock } from '@sinonjs/fake-timers'
import type { CoreRequest } from '../../../src/core/contract/core-requests.ts'
import type { CoreDriver } from '../../../src/daemon/engine/core-driver.ts'
import { ReplicaAcks } from '../../../src/redis/connection/replica-acks.ts'
import { stoppedClock } from '../../harness/redis-memory.ts'

/** More than are asked for each by itself. */
const MANY = 1025

describe('WAIT for the writes of a Redis client', () => {
  let clock: Clock
  beforeEach(() => {
    clock = stoppedClock()
  })
  afterEach(() => clock.uninstall())

  const dots = Array.from({ length: MANY }, (_, at) => ({ actor: 'a', counter: at + 1 }))

  /** A core with a peer that has everything from the given question on. */
  function peerThatHasAllFrom(question: number) {
    const core = { questions: [] as CoreRequest[] }
    const submitQuery = async (asked: CoreRequest) => {
      core.questions.push(structuredClone(asked))
      const standing = core.questions.length >= question ? 'has-all' : 'behind'
      if (asked.type === 'confirm') return { peers: standing === 'has-all' ? ['b'] : [] }
      return { result: { peers: [{ peer: 'b', there: { standing } }] } }
    }
    return { core, driver: { submitQuery } as unknown as Pick<CoreDriver, 'submitQuery'> }
  }

  async function outcomeOf(wait: Promise<number>): Promise<unknown> {
    const since = clock.now
    const outcome = wait.then((peers) => ({ peers, ms: clock.now - since }))
    await clock.runAllAsync()
    return outcome
  }

  it('pauses between polls, because each poll costs a commit', async () => {
    const { core, driver } = peerThatHasAllFrom(Infinity)
    const saved = new ReplicaAcks()
    saved.recordWrites(dots, [])
    clock.tick(1000)
    assert.deepEqual(await outcomeOf(saved.waitFor(driver, 1, 700, () => false)), {
      peers: 0,
      ms: 700,
    })
    assert.deepEqual(
      core.questions,
      [700, 200, 0].map((withinMs) => ({ type: 'converged', withinMs })),
    )
  })

  it('polls until a peer has the writes', async () => {
    const { core, driver } = peerThatHasAllFrom(2)
    const saved = new ReplicaAcks()
    saved.recordWrites(dots, [])
    assert.deepEqual(await outcomeOf(saved.waitFor(driver, 1, 60_000, () => false)), {
      peers: 1,
      ms: 500,
    })
    assert.equal(core.questions.length, 2)
  })

  it('stops polling when the client has disconnected', async () => {
    const { driver } = peerThatHasAllFrom(Infinity)
    assert.deepEqual(await outcomeOf(new ReplicaAcks().waitFor(driver, 1, 5000, () => true)), {
      peers: 0,
      ms: 0,
    })
  })

  it('tracks up to 1,024 writes individually, then falls back to a convergence check', async () => {
    const { core, driver } = peerThatHasAllFrom(1)
    const saved = new ReplicaAcks()
    const wait = () => outcomeOf(saved.waitFor(driver, 1, Infinity, () => false))
    saved.recordWrites(dots.slice(0, 500), dots.slice(1000, 1010))
    saved.recordWrites(dots.slice(500, 1000), dots.slice(1010, 1024))
    await wait()
    for (const counter of [2000, 2001]) {
      saved.recordWrites([{ actor: 'a', counter }], [])
      await wait()
    }
    const target = { dots: dots.slice(0, 1000), gone: dots.slice(1000, 1024) }
    const forAll = { type: 'converged', withinMs: 60_000 }
    assert.deepEqual(core.questions, [
      { type: 'confirm', target, peers: 1, withinMs: 60_000 },
      forAll,
      forAll,
    ])
  })

  it('reuses the acknowledgements of the previous WAIT if the client has written nothing since', async () => {
    const { core, driver } = peerThatHasAllFrom(1)
    const saved = new ReplicaAcks()
    const wait = () => outcomeOf(saved.waitFor(driver, 1, 100, () => false))
    saved.recordWrites(dots.slice(0, 1), dots.slice(1))
    await wait()
    saved.recordWrites([], [])
    assert.deepEqual(await wait(), { peers: 1, ms: 0 })
    assert.deepEqual(core.questions, [{ type: 'converged', withinMs: 100 }])
  })
})
