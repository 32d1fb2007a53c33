/** All callbacks that run every second share one timer. */
import assert from 'node:assert/strict'
import { runEverySecond } from '../../../src/util/every-second.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'

describe('runEverySecond', () => {
  const time = useStoppedTime()

  it('calls each callback until it is cancelled, on one shared timer', () => {
    const looks: string[] = []
    const [endA, endB] = [
      runEverySecond(() => looks.push('a')),
      runEverySecond(() => looks.push('b')),
    ]
    const timers = [time.timers()]
    time.tick(2_999)
    endA()
    time.tick(1)
    endB()
    timers.push(time.timers())
    const endC = runEverySecond(() => looks.push('c'))
    time.tick(1_000)
    endC()
    assert.deepEqual({ looks: looks.join(' '), timers }, { looks: 'a b a b b c', timers: [1, 0] })
  })
})
