/** When a silent connection is pinged, and when it is closed. */
import assert from 'node:assert/strict'
import { KeepAlive, ping, PING_PROTOCOL } from '../../../src/net/failure-detection/keep-alive.ts'
import { useTimeAndChance } from './time-and-chance.ts'
import { follow, turns } from '../../harness/turns.ts'
import { MemoryConnection } from './memory-connection.ts'

const SILENCE_MS = 3_000

describe('an idle connection', () => {
  const time = useTimeAndChance()
  let line: MemoryConnection
  let pingedAt: number[]
  const watch = (): KeepAlive => new KeepAlive(() => [line.connection], SILENCE_MS)

  beforeEach(() => {
    const begun = performance.now()
    line = new MemoryConnection()
    pingedAt = []
    line.negotiate = () => Promise.resolve(pingedAt.push(performance.now() - begun))
  })

  it('is pinged once per idle interval, and stays open if the peer responds', async () => {
    const keepAlive = watch()
    await time.pass(8_000)
    assert.deepEqual([pingedAt, line.fate], [[1_000, 4_000, 7_000], 'open'])
    keepAlive.stop()
    time.assertNoTimers()
  })

  it('is closed if a ping is unanswered for another interval', async () => {
    line.answersPings = false
    watch()
    await time.pass(3_999)
    assert.equal(line.fate, 'open')
    await time.pass(1)
    assert.deepEqual([pingedAt, line.fate], [[1_000], 'no answer in time'])
  })

  it('is not pinged after it has closed', async () => {
    watch()
    await line.close()
    await time.pass(SILENCE_MS)
    assert.deepEqual(pingedAt, [])
  })

  it('counts a ping as answered once all 32 bytes are echoed, and then closes the ping stream', async () => {
    line.answersPings = false
    const pinging = follow(ping(line.connection, SILENCE_MS))
    await turns()
    const { far } = line.opened(PING_PROTOCOL)[0]!
    far.send(new Uint8Array(31))
    assert.equal(await pinging(), 'waiting')
    far.send(new Uint8Array(1))
    assert.deepEqual([await pinging(), far.remoteWriteStatus], ['done', 'closed'])
  })

  it('counts a ping as unanswered if the peer closes the ping stream', async () => {
    line.answersPings = false
    const pinging = follow(ping(line.connection, SILENCE_MS))
    await turns()
    await line.opened(PING_PROTOCOL)[0]!.far.close()
    assert.equal(await pinging(), 'the peer ended the ping')
  })
})
