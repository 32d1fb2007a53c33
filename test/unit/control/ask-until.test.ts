/** A question whether the fleet has converged, asked until it has. */
import assert from 'node:assert/strict'
import { WAIT_MS_MAX } from '../../../src/api/limits.ts'
import { pollUntilConverged } from '../../../src/api/ask-until.ts'
import { NOW } from '../../harness/status-fixture.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'

describe('waiting for convergence:', () => {
  const time = useStoppedTime()

  /** Gives the answers one after the other, and notes how long each question may take. */
  function fleet(...answers: boolean[]) {
    const asked: number[] = []
    const ask = (timeoutMs: number): Promise<{ converged: boolean }> => {
      asked.push(timeoutMs)
      return Promise.resolve({ converged: answers.shift() ?? assert.fail('asked once too often') })
    }
    return { asked, ask }
  }

  it('the client doubles the request timeout with each poll, up to a limit', async () => {
    const { asked, ask } = fleet(false, false, true)
    const firstMs = WAIT_MS_MAX / 2 - 1
    const [answer] = await Promise.all([
      pollUntilConverged({ withinMs: 600_000, firstMs }, ask),
      time.passAll(),
    ])
    assert.deepEqual(answer, { converged: true })
    assert.deepEqual(asked, [firstMs, 2 * firstMs, WAIT_MS_MAX])
  })

  it('the client polls only once if the timeout is zero or the caller has disconnected', async () => {
    const hurried = fleet(false)
    assert.deepEqual(await pollUntilConverged({ withinMs: 0, firstMs: 1 }, hurried.ask), {
      converged: false,
    })
    const left = fleet(false)
    const isOver = (): boolean => true
    const patience = { withinMs: 600_000, firstMs: 1, isOver }
    assert.deepEqual(await pollUntilConverged(patience, left.ask), { converged: false })
  })

  it('the client polls twice a second until the timeout', async () => {
    const times: number[] = []
    const ask = async () => ({ converged: times.push(Date.now() - NOW) > 5 })
    await Promise.all([pollUntilConverged({ withinMs: 1000, firstMs: 1 }, ask), time.passAll()])
    assert.deepEqual(times, [0, 500, 1000])
  })
})
