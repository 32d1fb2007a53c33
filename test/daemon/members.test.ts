/** What a daemon remembers of others, and whom it visits to learn whether they are there. The transport is a fake. */
import assert from 'node:assert/strict'
import files, { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { syncBuiltinESMExports } from 'node:module'
import { mock } from 'node:test'
import type { LinkedMember } from '../../src/daemon/member-states.ts'
import { readMembers, REMEMBERED_MAX, writeMembers } from '../../src/daemon/member-file.ts'
import { Members } from '../../src/daemon/members.ts'
import type { FleetTransport, Told } from '../../src/net/fleet-transport.ts'
import type { Failure } from '../../src/net/contacts.ts'
import type { Remembered } from '../../src/daemon/member-file.ts'
import { CollectedLog } from '../support/collected-log.ts'
import { NOW, peer as linkedPeer } from '../support/status-fixture.ts'
import { useStoppedTime } from '../support/stopped-time.ts'

const ADDRESS = '/ip4/10.0.0.2/tcp/4001'
const SECOND_MS = 1_000
const MINUTE_MS = 60 * SECOND_MS
const DAY_MS = 24 * 60 * MINUTE_MS

describe('what a daemon remembers of the members', () => {
  const time = useStoppedTime()
  let directory: string
  let log: CollectedLog
  let world: {
    linked: LinkedMember[]
    told: Map<string, Told>
    failures: Failure[]
    known: string[]
    visited: string[]
    answers: boolean
    atAddress: string | undefined
  }

  beforeEach(async () => {
    directory = await mkdtemp(path.join(tmpdir(), 'hearsay-remembered-'))
    log = new CollectedLog()
    world = {
      linked: [],
      told: new Map(),
      failures: [],
      known: [],
      visited: [],
      answers: true,
      atAddress: 'b',
    }
  })
  afterEach(async () => {
    mock.reset()
    syncBuiltinESMExports()
    await rm(directory, { recursive: true })
  })

  const link = (changes: Partial<LinkedMember> = {}): void => {
    world.linked = [{ ...linkedPeer, peer: 'b', name: 'b', dots: 1, ...changes }]
  }

  const remember = (members: Remembered[]): Promise<void> =>
    writeMembers(path.join(directory, 'members.json'), members, log.logger)

  async function start(bootstrap: string[] = []): Promise<Members> {
    const members = await Members.open(path.join(directory, 'members.json'), log.logger)
    const transport: Partial<FleetTransport> = {
      self: 'me',
      addresses: () => [],
      toldOf: () => world.told,
      lostOf: () => new Set(),
      failures: () => world.failures,
      known: () =>
        world.known.map((peer) => ({
          peer,
          addresses: peer === 'hidden' ? [] : [ADDRESS],
          lastSeen: 0,
        })),
      peerAt: (address) => (address === ADDRESS ? world.atAddress : undefined),
      visit: (peer) => {
        world.visited.push(peer)
        const fields = { peer, kind: 'unreachable', reason: 'no answer', at: 0 } as const
        if (world.answers) world.told.set(peer, { at: performance.now() })
        else world.failures.push({ ...fields, mono: performance.now() })
        return Promise.resolve(world.answers)
      },
    }
    members.start({
      transport: transport as FleetTransport,
      self: { name: 'me', release: '1.0.0' },
      bootstrap,
      allows: (peer) => peer !== 'refused',
      linked: () => world.linked,
      dots: () => 10,
      log: log.logger,
    })
    return members
  }

  it('is there after a restart: who was there, and at which configured address', async () => {
    const before = await start([ADDRESS])
    world.linked = [{ ...linkedPeer, peer: 'b', name: 'edge-2', release: '0.2.0', dots: 7 }]
    world.told.set('c', { at: performance.now(), name: 'edge-3', release: '0.2.1' })
    before.list()
    assert.deepEqual(before.about('b'), { name: 'edge-2', release: '0.2.0' })
    assert.deepEqual(before.about('c'), { name: 'edge-3', release: '0.2.1' })
    assert.deepEqual(before.about('nobody'), {})
    assert.deepEqual(
      before.list().find(({ state }) => state === 'self'),
      { peer: 'me', name: 'me', release: '1.0.0', addresses: [], state: 'self', behind: 0 },
    )
    // What it learns last is kept, too.
    world.linked = world.linked.map((one) => ({ ...one, dots: 8 }))
    await before.stop()
    Object.assign(world, { linked: [], told: new Map() })

    const seen = (members: Members): object[] =>
      members.list().flatMap(({ state, lastSeen = 0, ...rest }) => {
        if (state === 'self') return []
        assert.ok(Math.abs(Date.now() - lastSeen) < 10 * MINUTE_MS, `last seen at ${lastSeen}`)
        return [rest]
      })
    const b = { peer: 'b', name: 'edge-2', release: '0.2.0', addresses: [], behind: 2 }
    const c = { peer: 'c', name: 'edge-3', release: '0.2.1', addresses: [] }
    const after = await start([ADDRESS])
    assert.deepEqual(seen(after), [{ ...b, configuredAt: [ADDRESS] }, c])
    await after.stop()
    // The setting has changed.
    const other = await start(['/ip4/10.0.0.9/tcp/4001'])
    assert.deepEqual(seen(other), [{ ...b, configuredAt: [] }, c])
    assert.equal(other.forget('b'), true)
    assert.equal(other.forget('b'), false)
    await other.stop()
    assert.deepEqual(seen(await start()), [c])
    assert.equal(log.text(), '')
  })

  it('is who is away, and since when it has not answered', async () => {
    const members = await start()
    link()
    members.list()
    // As a machine that has lost its network.
    const silentMs = 20 * MINUTE_MS
    link({ silentMs })
    members.list()
    world.linked = []
    const [b] = members.list()
    assert.equal(b?.state, 'away')
    const awayMs = Date.now() - (b.lastSeen ?? 0)
    assert.ok(awayMs >= silentMs && awayMs < silentMs + 10 * MINUTE_MS, `for ${awayMs} ms`)
    // Its link was lost, but another daemon has reported it since.
    time.tick(1)
    world.told.set('b', { at: performance.now() })
    members.list()
    world.told.clear()
    assert.equal(members.list()[0]?.state, 'known')
    await members.stop()
  })

  it('is who was there last, if there were too many', async () => {
    const many = Array.from({ length: REMEMBERED_MAX }, (_, i) => ({ peer: `p${i}` }))
    const seen = { firstSeen: Date.now(), lastSeen: Date.now() }
    await remember(many.map((one) => ({ ...one, ...seen })))
    const members = await start()
    world.linked = ['p0', 'new'].map((peer) => ({ ...linkedPeer, peer }))
    const peers = members.list().map(({ peer }) => peer)
    const found = ['p0', 'p1', 'p2', 'new'].filter((peer) => peers.includes(peer))
    assert.deepEqual(found, ['p0', 'p2', 'new'])
    await members.stop()
  })

  const events: [string, (members: Members) => unknown, boolean][] = [
    ['one has another name', () => link({ name: 'new' }), true],
    ['one has another version', () => link({ release: '2.0.0' }), true],
    ['one has left', () => (world.linked = []), true],
    ['one has answered at a configured address', () => (world.atAddress = 'b'), true],
    ['one was forgotten', (members) => members.forget('old'), true],
    ['more than an hour has passed', () => time.tick(60 * MINUTE_MS + 1), true],
    ['only an hour has passed', () => time.tick(60 * MINUTE_MS), false],
    ['one has only seen more changes', () => link({ dots: 2 }), false],
  ]
  for (const [what, happen, isWritten] of events) {
    it(`is ${isWritten ? 'written' : 'not written'} to the disk when ${what}`, async () => {
      await remember([{ peer: 'old', firstSeen: 0, lastSeen: 0 }])
      world.atAddress = undefined
      const members = await start([ADDRESS])
      // Each write ends when the new file gets its name.
      const renamed = mock.method(files, 'rename')
      syncBuiltinESMExports()
      time.tick(MINUTE_MS)
      link()
      members.list()
      happen(members)
      members.list()
      await members.stop()
      assert.equal(
        renamed.mock.callCount() - 2,
        isWritten ? 1 : 0,
        'writes besides those for the new link and at the end',
      )
    })
  }

  it('has when a daemon was first and last seen, and changes no more after the end', async () => {
    const members = await start()
    link()
    members.list()
    time.tick(MINUTE_MS)
    link({ dots: 2 })
    await members.stop()
    assert.deepEqual(members.list(), [])
    assert.deepEqual(await readMembers(path.join(directory, 'members.json'), log.logger), [
      { peer: 'b', name: 'b', dots: 2, firstSeen: NOW, lastSeen: NOW + MINUTE_MS },
    ])
  })

  it('is forgotten after fourteen days, without the time in which this daemon was off', async () => {
    await remember([
      { peer: 'old', firstSeen: 0, lastSeen: DAY_MS },
      { peer: 'recent', firstSeen: 0, lastSeen: 2 * DAY_MS },
    ])
    const members = await start()
    time.tick(DAY_MS)
    link()
    members.list()
    world.linked = []
    for (const [ms, left] of [
      [12 * DAY_MS, 'b me old recent'],
      [1, 'b me recent'],
      [DAY_MS, 'b me'],
      [DAY_MS, 'me'],
    ] as const) {
      time.tick(ms)
      assert.equal(
        members
          .list()
          .map(({ peer }) => peer)
          .join(' '),
        left,
      )
    }
    await members.stop()
  })

  it('has a daemon visited five seconds after its link was lost, one visit at a time', async () => {
    world.known = ['b']
    world.answers = false
    const members = await start()
    link()
    time.tick(MINUTE_MS)
    members.list()
    world.linked = []
    time.tick(4_999)
    members.list()
    assert.deepEqual(world.visited, [])
    time.tick(1)
    members.list()
    world.known.push('c')
    members.list()
    assert.deepEqual(world.visited, ['b'])
    await members.stop()
  })

  it('has no daemon visited whose address is not known', async () => {
    world.known = ['hidden']
    const members = await start()
    await pass(members, 10 * SECOND_MS)
    assert.deepEqual(world.visited, [])
    await members.stop()
  })

  /** As a daemon that runs for this time: it looks every second. */
  async function pass(members: Members, ms: number): Promise<void> {
    for (const end = Date.now() + ms; Date.now() < end; time.tick(SECOND_MS)) {
      members.list()
      await new Promise((resolve) => setImmediate(resolve))
    }
  }

  it('has each daemon visited of which nobody reports anything, but not many at once', async () => {
    world.known = ['b', 'refused', 'c', 'd', 'e', 'f']
    const members = await start()
    await pass(members, 4 * SECOND_MS)
    assert.deepEqual(world.visited, [], 'others may still report them')
    await pass(members, 10 * SECOND_MS)
    assert.deepEqual(world.visited, ['b', 'c', 'd'])
    await pass(members, MINUTE_MS)
    assert.equal(world.visited.length, 3, 'each visit makes a link, which others must give up')
    await pass(members, 2 * MINUTE_MS)
    assert.deepEqual(world.visited, ['b', 'c', 'd', 'e'])
    await members.stop()
  })

  it('has all of them visited soon if none answers, and again after ten minutes', async () => {
    world.known = ['b', 'c', 'd', 'e', 'f']
    world.answers = false
    const members = await start()
    await pass(members, MINUTE_MS)
    assert.deepEqual(world.visited, world.known)
    await pass(members, 8 * MINUTE_MS)
    assert.equal(world.visited.length, 5)
    world.failures.splice(0, 5, ...world.failures.slice(-5))
    await pass(members, 3 * MINUTE_MS)
    assert.deepEqual(world.visited.slice(5), world.known)
    await members.stop()
  })
})
