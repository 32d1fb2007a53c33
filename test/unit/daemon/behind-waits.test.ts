/** How long the requests of a session wait before they are served behind. */
import assert from 'node:assert/strict'
import { findMissingPositions } from '../../../src/daemon/data/sessions.ts'
import type { CoreDriver } from '../../../src/daemon/engine/core-driver.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'

const [TOKEN, OTHER] = ['A'.repeat(28), 'B'.repeat(28)]

describe('a request that may be served behind', () => {
  const time = useStoppedTime()
  let isHealed: boolean
  let driver: CoreDriver

  beforeEach(() => {
    isHealed = false
    driver = {
      view: { decodeSessionPosition: () => ({}), includesSessionPosition: () => false },
      async submitQuery({ withinMs }: { withinMs: number }) {
        if (!isHealed) await new Promise((done) => setTimeout(done, withinMs))
        return { outcome: { isReached: isHealed } }
      },
    } as unknown as CoreDriver
  })

  /** Lets `ms` pass, and tells how the request has ended by then. */
  async function ask(ms: number, token = TOKEN, timeoutMs = 250): Promise<string> {
    let end = 'waits'
    void findMissingPositions(driver, token, { timeoutMs }).then(
      (missing) => (end = missing.includes(token) ? 'behind' : 'caught up'),
    )
    await time.pass(ms)
    return end
  }

  it('does not wait again for a token that has just failed, but for another one', async () => {
    assert.equal(await ask(250), 'behind')
    for (let read = 0; read < 100; read++) assert.equal(await ask(100), 'behind')
    assert.equal(await ask(249, OTHER), 'waits')
  })

  it('waits if the failed wait was shorter, or long ago', async () => {
    assert.equal(await ask(1, TOKEN, 0), 'behind')
    assert.equal(await ask(249), 'waits')
    await time.pass(60_000)
    assert.equal(await ask(249), 'waits')
  })

  it('notices the end of the partition', async () => {
    await ask(250)
    isHealed = true
    await ask(1)
    assert.equal(await ask(1), 'caught up')
  })
})
