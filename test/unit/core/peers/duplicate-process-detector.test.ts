/** Two processes with one peer id: every daemon that sees both rejects the same one. */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { DuplicateProcessDetector } from '../../../../src/core/peers/duplicate-process-detector.ts'

/** As created by a start at `time`. Later ones are greater. */
const nonceAt = (time: number): Uint8Array => new Uint8Array([0, 0, 0, 0, 0, time, 7, 7])

describe('duplicate peer id detection', () => {
  it('admits a restarted daemon, even if its clock was set back', () => {
    const nonces = new DuplicateProcessDetector()
    for (const time of [5, 6, 2, 9]) {
      assert.ok(nonces.tryAdmitProcess('a', nonceAt(time)))
      assert.ok(nonces.tryAdmitProcess('a', nonceAt(time)), 'and says hello again')
    }
  })

  it('rejects the newer of two live processes, whichever sends its hello first', async () => {
    const meetings = fc.array(fc.constantFrom(1, 2), { minLength: 1, maxLength: 12 })
    await fc.assert(
      fc.property(meetings, (times) => {
        const nonces = new DuplicateProcessDetector()
        const refused = times.filter((time) => !nonces.tryAdmitProcess('a', nonceAt(time)))
        assert.ok(!refused.includes(1), 'the first one stays')
        // Both were seen alive, one after the other. The later one is refused from its next greeting on.
        const other = times.findIndex((time) => time !== times[0])
        const back = times.indexOf(times[0]!, other)
        const later = times.filter(
          (time, i) => time === 2 && other !== -1 && back !== -1 && i >= back,
        )
        assert.equal(refused.length, later.length)
      }),
      { seed: 1 },
    )
  })

  it('rejects each start of a copy that restarts in a loop, and keeps the original', () => {
    const nonces = new DuplicateProcessDetector()
    const hello = (time: number): boolean => nonces.tryAdmitProcess('a', nonceAt(time))
    hello(1)
    for (let start = 2; start < 100; start++) {
      hello(start)
      assert.ok(hello(1), `the original at start ${start}`)
      hello(start)
      assert.ok(!hello(start), `start ${start}`)
    }
  })

  it('detects a duplicate while thousands of other peers come and go', () => {
    const nonces = new DuplicateProcessDetector()
    const hello = (time: number): boolean => nonces.tryAdmitProcess('a', nonceAt(time))
    for (let pod = 0; pod < 5_000; pod++) assert.ok(nonces.tryAdmitProcess(`pod${pod}`, nonceAt(1)))
    assert.deepEqual([hello(1), hello(2), hello(1), hello(2)], [true, true, true, false])
  })
})
