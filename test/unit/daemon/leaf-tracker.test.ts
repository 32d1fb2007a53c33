/** The records of leaves among three members, a - b - c. Links are fakes, and deliver at once. */
import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { LeafStatusRecords } from '../../../src/daemon/leaf-monitoring/leaf-records.ts'
import { LeafNodeTracker } from '../../../src/daemon/leaf-monitoring/leaf-node-tracker.ts'
import { encode } from '../../../src/daemon/leaf-monitoring/messages.ts'
import type { ReportSession } from '../../../src/net/leaf-observer.ts'
import { CollectedLog } from '../../harness/collected-log.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'
import { turns } from '../../harness/turns.ts'

const PUMP = { peer: 'p', name: 'pump' }
const MINUTE_MS = 60_000

describe('the tracker of leaf nodes (edge replicas)', () => {
  const time = useStoppedTime()
  let directory: string
  let log: CollectedLog
  let running: LeafNodeTracker[]
  let a: LeafNodeTracker, b: LeafNodeTracker, c: LeafNodeTracker
  let messages: number

  async function member(self: string, file = self): Promise<LeafNodeTracker> {
    const tracker = new LeafNodeTracker({
      self,
      records: await LeafStatusRecords.loadFromFile(path.join(directory, file), log.logger),
      listed: () => [PUMP],
      isLeaf: () => true,
      isReachable: () => true,
      log: log.logger,
    })
    running.push(tracker)
    return tracker
  }

  function link(
    [oneId, one]: [string, LeafNodeTracker],
    [otherId, other]: [string, LeafNodeTracker],
  ): void {
    const deliver = (to: () => ReportSession) => (bytes: Uint8Array) => {
      messages++
      to().receive(bytes)
      return true
    }
    const atOne: ReportSession = one.onMemberConnected(
      otherId,
      deliver(() => atOther),
    )
    const atOther: ReportSession = other.onMemberConnected(
      oneId,
      deliver(() => atOne),
    )
  }

  /** A process of the pump connects, and sends its report. */
  function connect(tracker: LeafNodeTracker, id: string, upMs: number) {
    const process = { isAlive: true, isExpelled: false, close: () => session.close() }
    const neighbour = { ...PUMP, address: id, connectedAt: Date.now(), gossip: true }
    const session = tracker.onLeafConnected({
      neighbour: { ...neighbour, direction: 'inbound' },
      run: { id, startedAt: Date.now() - upMs },
      ping: () => Promise.resolve(process.isAlive),
      evictAsDuplicate: () =>
        Promise.resolve(session.close()).then(() => void (process.isExpelled = true)),
    })
    session.receive(encode({ release: '9.9.9', clock: Date.now(), problems: [] }))
    return process
  }

  async function pass(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      time.tick(1_000)
      for (const tracker of running) tracker.refreshAndShareStatus()
      await turns()
    }
  }

  const views = () =>
    running.map(({ records }) => `${records.get('p')?.member} ${records.get('p')?.isConnected}`)

  beforeEach(async () => {
    directory = mkdtempSync(path.join(tmpdir(), 'hearsay-leaves-'))
    log = new CollectedLog()
    running = []
    messages = 0
    ;[a, b, c] = [await member('a'), await member('b'), await member('c')]
    link(['a', a], ['b', b])
    link(['b', b], ['c', c])
  })
  afterEach(async () => {
    await Promise.all(running.map((tracker) => tracker.stop()))
    rmSync(directory, { recursive: true })
  })

  it('tells every member where a leaf is connected, and then sends nothing while the leaf is idle', async () => {
    connect(a, 'run', 0)
    await pass(5)
    assert.deepEqual(views(), ['a true', 'a true', 'a true'])
    const before = messages
    await pass(120)
    assert.equal(messages, before)
  })

  it('follows a leaf that fails over, even if the previous member notices the dead connection only later', async () => {
    const atA = connect(a, 'run', 0)
    await pass(3)
    atA.isAlive = false
    connect(c, 'run', 3_000)
    await pass(5)
    atA.close()
    await pass(5)
    assert.deepEqual(views(), ['c true', 'c true', 'c true'])
  })

  it('does not count a brief connection of a leaf to another member as a failover', async () => {
    connect(a, 'run', 0)
    await pass(3)
    connect(b, 'run', 3_000).close()
    await pass(5)
    assert.deepEqual(views(), ['a true', 'a true', 'a true'])
  })

  for (const order of ['original', 'copy']) {
    it(`disconnects the clone if a leaf and its clone connect to different members (the ${order === 'original' ? 'original' : 'clone'} connects first)`, async () => {
      const start = {
        original: () => connect(a, 'original', MINUTE_MS),
        copy: () => connect(b, 'copy', 0),
      }
      const first = order === 'original' ? start.original() : start.copy()
      await pass(3)
      const second = order === 'original' ? start.copy() : start.original()
      await pass(8)
      const [original, copy] = order === 'original' ? [first, second] : [second, first]
      assert.deepEqual([original.isExpelled, copy.isExpelled], [false, true])
      assert.deepEqual(views(), ['a true', 'a true', 'a true'])
      assert.equal(c.records.get('p')?.clone?.address, 'copy')
      assert.match(log.text(), /DUPLICATE_IDENTITY.*pump/)
    })
  }

  it('remembers a detected clone even if the clone reconnects to a different member', async () => {
    connect(a, 'original', MINUTE_MS)
    await pass(3)
    a.onDuplicateLeaf('p', 'copy')
    connect(b, 'copy', 0).close()
    await pass(5)
    assert.deepEqual(views(), ['a true', 'a true', 'a true'])
    for (const { records } of running) assert.equal(records.get('p')?.clone?.address, 'copy')
    const before = messages
    await pass(10)
    assert.equal(messages, before)
  })

  it('names the machine that was stopped last, but not each new port of one machine', async () => {
    connect(a, 'original', MINUTE_MS)
    await pass(3)
    const shown = ['10.0.0.7/tcp/1', '10.0.0.7/tcp/2', '10.0.0.8/tcp/3']
    for (const [at, address] of shown.entries()) {
      a.onDuplicateLeaf('p', `/ip4/${address}`)
      await pass(1)
      assert.equal(a.records.get('p')?.clone?.address, `/ip4/${shown[at === 1 ? 0 : at]}`)
    }
  })

  it('does not report a duplicate identity when a restarted leaf node still has a dead connection to another member', async () => {
    const crashed = connect(a, 'earlier', MINUTE_MS)
    await pass(3)
    crashed.isAlive = false
    const restarted = connect(b, 'later', 0)
    await pass(8)
    assert.deepEqual([restarted.isExpelled, c.records.get('p')?.clone], [false, undefined])
  })

  it("shows a crashed member's leaves as disconnected, with the time of its last save as their last-seen time", async () => {
    connect(a, 'run', 0)
    await pass(1)
    time.tick(20 * MINUTE_MS)
    await pass(1)
    const savedAt = Date.now()
    await a.records.close()
    cpSync(path.join(directory, 'a'), path.join(directory, 'crashed'))
    time.tick(60 * MINUTE_MS)
    const again = await member('a', 'crashed')
    again.refreshAndShareStatus()
    const { isConnected, seenAt, release } = again.records.get('p')!
    assert.deepEqual([isConnected, seenAt, release], [false, savedAt, '9.9.9'])
  })
})
