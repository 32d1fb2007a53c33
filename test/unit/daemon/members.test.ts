/** How a daemon persists its member list, and whose addresses it drops. The transport is a fake. */
import assert from 'node:assert/strict'
import files, { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { mock } from 'node:test'
import type { LinkedMember } from '../../../src/daemon/members/member-states.ts'
import { Members } from '../../../src/daemon/members/members.ts'
import type { MembersOptions } from '../../../src/daemon/members/members.ts'
import { readSystemClocks } from '../../../src/daemon/base/now.ts'
import type { FleetTransport } from '../../../src/net/fleet-transport.ts'
import { emptyMemberFields, makeRecord } from '../../../src/core/members/record.ts'
import { quickHash } from '../../harness/quick-hash.ts'
import { CollectedLog } from '../../harness/collected-log.ts'
import { listOptions } from '../../harness/member-lists.ts'
import { NOW, peer as linkedPeer } from '../../harness/status-fixture.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'

const ADDRESS = '/ip4/10.0.0.2/tcp/4001'
const MINUTE_MS = 60_000
const DAY_MS = 24 * 60 * MINUTE_MS

describe('the persisted member list', () => {
  const time = useStoppedTime()
  const started: Members[] = []
  let file: string
  let log: CollectedLog
  let world: {
    linked: LinkedMember[]
    book: Set<string>
    atAddress: string | undefined
    removed?: string
  }

  beforeEach(async () => {
    file = path.join(await mkdtemp(path.join(tmpdir(), 'hearsay-remembered-')), 'members.json')
    log = new CollectedLog()
    world = { linked: [], book: new Set(), atAddress: 'b' }
  })
  afterEach(async () => {
    // A list that still runs may be writing its file.
    await Promise.all(started.splice(0).map((members) => members.stop()))
    mock.reset()
    syncBuiltinESMExports()
    await rm(path.dirname(file), { recursive: true })
  })

  const link = (changes: Partial<LinkedMember> = {}): void => {
    world.linked = [{ ...linkedPeer, peer: 'b', name: 'b', dots: 1, ...changes }]
  }

  /** As version 0.2.0 writes the file. */
  const remember = (members: object[]): Promise<void> =>
    writeFile(file, JSON.stringify({ version: 1, members }))

  async function start(
    bootstrap: string[] = [],
    more: Partial<MembersOptions> = {},
  ): Promise<Members> {
    const members = await Members.open(file, { ...listOptions('me'), ...more }, log.logger)
    const transport: Partial<FleetTransport> = {
      self: 'me',
      addresses: () => [],
      neighbours: () => world.linked,
      dialFailures: () => [],
      addressBookEntries: () =>
        [...world.book].map((peer) => ({ peer, addresses: [ADDRESS], lastSeen: 0 })),
      forget: (peer) => world.book.delete(peer),
      bootstrapEndpoints: () =>
        world.atAddress === undefined
          ? []
          : [{ configured: ADDRESS, address: ADDRESS, isOwn: false, peer: world.atAddress }],
    }
    members.start({
      transport: transport as FleetTransport,
      bootstrap,
      allows: () => true,
      isRemoved: (peer) => peer === world.removed,
      linked: () => world.linked,
      dots: () => 10,
      tick: () => members.census.update(readSystemClocks()),
    })
    started.push(members)
    return members
  }

  /** As the engine does, and the daemon every second. */
  function look(members: Members): string[] {
    members.refresh()
    const hasList = ({ peer }: LinkedMember): boolean =>
      members.list.get(peer)?.record.hasSetName === true
    const listless = new Map(
      world.linked.filter((one) => !hasList(one)).map((one) => [one.peer, one]),
    )
    const synced = world.linked.filter(hasList).map(({ peer }) => peer)
    members.list.settle({ synced, listless }, readSystemClocks())
    members.refresh()
    return members.all().map(({ peer, state }) => `${peer} ${state}`)
  }

  /** Links with a daemon whose name is set to `b`. */
  function meet(members: Members, peer: string): void {
    const fields = { ...emptyMemberFields(peer), name: 'b', isProxy: false, hasSetName: true }
    members.list.merge(
      makeRecord(fields, quickHash),
      { knownMs: 0, silentMs: 0 },
      readSystemClocks(),
    )
    link({ peer })
  }

  it('lets no daemon replace another by a name that was not set, such as that of its host', async () => {
    const members = await start()
    link({ peer: 'old' })
    look(members)
    world.linked = []
    look(members)
    time.tick(MINUTE_MS)
    meet(members, 'successor')
    assert.deepEqual(look(members).sort(), ['me self', 'old away', 'successor linked'])
  })

  it('is not built again by a refresh, unless a member may have replaced another', async () => {
    const members = await start()
    meet(members, 'old')
    look(members)
    const built = mock.method(members, 'all')
    world.linked = []
    members.list.settle({ synced: [], listless: new Map() }, readSystemClocks())
    time.tick(MINUTE_MS)
    members.refresh()
    assert.equal(built.mock.callCount(), 0)
    meet(members, 'successor')
    assert.deepEqual(look(members).sort(), ['me self', 'old replaced', 'successor linked'])
    assert.ok(members.isPermanentlyGone('old'))
  })

  it('survives a restart, with the members and their configured addresses', async () => {
    const before = await start([ADDRESS])
    world.linked = [{ ...linkedPeer, peer: 'c', name: 'edge-3', release: '0.2.1' }]
    look(before)
    link({ name: 'edge-2', release: '0.2.0', dots: 7 })
    assert.deepEqual(look(before), ['b linked', 'c known', 'me self'])
    // What it learns last is kept, too.
    link({ name: 'edge-2', release: '0.2.0', dots: 8 })
    await before.stop()
    assert.deepEqual(before.all(), [])
    Object.assign(world, { linked: [] })

    const others = (members: Members): object[] => {
      time.tick(MINUTE_MS)
      return members.all().filter(({ state }) => state !== 'self')
    }
    const away = { addresses: [], state: 'away', lastSeen: NOW }
    const b = { peer: 'b', name: 'edge-2', release: '0.2.0', behind: 2, ...away }
    const c = { peer: 'c', name: 'edge-3', release: '0.2.1', ...away }
    const after = await start([ADDRESS])
    assert.deepEqual(others(after), [{ ...b, configuredAt: [ADDRESS] }, c])
    await after.stop()
    // The setting has changed.
    const other = await start(['/ip4/10.0.0.9/tcp/4001'])
    assert.deepEqual(others(other), [{ ...b, configuredAt: [] }, c])
    other.forget('b', false)
    await other.stop()
    assert.deepEqual(others(await start()), [c])
    assert.equal(log.text(), '')
  })

  it('remembers across a restart that a member was removed', async () => {
    await remember(['b', 'c', 'd'].map((peer) => ({ peer, firstSeen: 0, lastSeen: NOW })))
    const members = await start()
    members.forget('b', true)
    members.forget('c', false)
    await members.stop()
    assert.equal((await start()).isPermanentlyGone('b'), true)
  })

  const events: [string, (members: Members) => unknown, boolean][] = [
    ['a member changes its name', () => link({ name: 'new' }), true],
    ['a member changes its version', () => link({ release: '2.0.0' }), true],
    ['a member disconnects', () => (world.linked = []), true],
    ['the member at a bootstrap address is identified', () => (world.atAddress = 'b'), true],
    ['a member is forgotten', (members) => members.forget('old', false), true],
    ['more than an hour has passed', () => time.tick(60 * MINUTE_MS + 1), true],
    ['only the replication progress of a member changes', () => link({ dots: 2 }), false],
  ]
  for (const [what, happen, isWritten] of events) {
    it(`is ${isWritten ? 'written' : 'not written'} to the disk when ${what}`, async () => {
      await remember([{ peer: 'old', firstSeen: 0, lastSeen: 0 }])
      world.atAddress = undefined
      const members = await start([ADDRESS])
      // Each write ends when the new file gets its name.
      const renamed = mock.method(files, 'rename')
      syncBuiltinESMExports()
      link()
      look(members)
      happen(members)
      look(members)
      await members.stop()
      assert.equal(
        renamed.mock.callCount() - 3,
        isWritten ? 1 : 0,
        'writes besides those at the start, for the new link and at the end',
      )
    })
  }

  it('drops a member and its address after members.forgetAfter, not counting local downtime', async () => {
    await remember([
      { peer: 'old', firstSeen: 0, lastSeen: DAY_MS },
      { peer: 'recent', firstSeen: 0, lastSeen: 2 * DAY_MS },
    ])
    world.book = new Set(['old', 'recent'])
    const members = await start([], { forgetAfterMs: 14 * DAY_MS })
    for (const [ms, left] of [
      [13 * DAY_MS, ['old', 'recent']],
      [1, ['recent']],
      [DAY_MS, []],
    ] as const) {
      time.tick(ms)
      assert.deepEqual(look(members), [...left.map((peer) => `${peer} away`), 'me self'])
      assert.deepEqual([...world.book], left)
    }
    await members.stop()
  })

  describe('handles a long-absent member:', () => {
    const roster = {
      listedMembers: () => ['me', 'b'].map((peer) => ({ peer, name: peer })),
      isListedMember: (peer: string) => ['me', 'b'].includes(peer),
    }

    /** It has met `b`, has not heard of it for a month, and was restarted. */
    async function cutOff(more: Partial<MembersOptions>): Promise<Members> {
      const before = await start([], more)
      link()
      look(before)
      world.linked = []
      look(before)
      time.tick(30 * DAY_MS)
      look(before)
      assert.deepEqual(
        [before.census.expectsMembers(), before.census.isLastMember(false)],
        [true, false],
      )
      await before.stop()
      const members = await start([], more)
      time.tick(MINUTE_MS)
      return members
    }

    const forgetAfterMs = 14 * DAY_MS
    const kinds: [string, Partial<MembersOptions>, string[]][] = [
      ['cluster without a roster', {}, ['b away', 'me self']],
      ['cluster with a roster', { roster }, ['b away', 'me self']],
      ['cluster with member expiry', { forgetAfterMs }, ['me self']],
      ['cluster with a roster and member expiry', { roster, forgetAfterMs }, ['me self']],
    ]
    for (const [kind, more, shown] of kinds) {
      it(`the member counts until it times out, and may hold data even then (${kind})`, async () => {
        const members = await cutOff(more)
        assert.deepEqual(look(members), shown)
        assert.deepEqual(
          [members.census.expectsMembers(), members.census.isLastMember(false)],
          [true, false],
        )
        assert.equal(members.list.expected().length, shown.length - 1)
        link()
        assert.deepEqual(look(members), ['b linked', 'me self'])
        assert.deepEqual([members.list.expected().length, members.longAbsentMembers()], [1, []])
        await members.stop()
      })

      for (const inFleet of [false, true]) {
        it(`an operator can remove the member for good, ${inFleet ? 'on all daemons' : 'on this daemon only'} (${kind})`, async () => {
          const members = await cutOff(more)
          look(members)
          time.tick(15 * DAY_MS)
          members.forget('b', inFleet)
          assert.deepEqual([look(members), members.census.isLastMember(false)], [['me self'], true])
          time.tick(30 * DAY_MS)
          look(members)
          await members.stop()
          const again = await start([], more)
          assert.deepEqual([look(again), again.census.expectsMembers()], [['me self'], false])
          await again.stop()
        })
      }
    }

    it("removing the member from the cluster deletes the member's entry", async () => {
      const members = await cutOff({})
      world.removed = 'b'
      assert.deepEqual([look(members), members.list.silent()], [['me self'], []])
      await members.stop()
    })

    it('in a cluster of two, removing that member leaves this daemon as the last member', async () => {
      const members = await cutOff({})
      world.removed = 'b'
      look(members)
      assert.equal(members.census.isLastMember(false), true)
      await members.stop()
    })

    it("if the saved list is lost, the member is restored from the cluster's roster", async () => {
      const members = await start([], { roster })
      assert.deepEqual(
        members.summarise().silent?.map(({ name }) => name),
        ['b'],
      )
      members.forget('b', false)
      assert.deepEqual([look(members), members.census.expectsMembers()], [['me self'], false])
      await members.stop()
    })
  })

  it('still shows a member as "replaced", with no address, after the successor disconnects', async () => {
    world.book = new Set(['old', 'b'])
    const members = await start()
    meet(members, 'old')
    look(members)
    world.linked = []
    look(members)
    time.tick(MINUTE_MS)
    meet(members, 'b')
    look(members)
    world.linked = []
    look(members)
    time.tick(MINUTE_MS)
    assert.deepEqual(
      [look(members), [...world.book]],
      [['b away', 'old replaced', 'me self'], ['b']],
    )
    await members.stop()
  })

  it("keeps the addresses of members that leave during this daemon's shutdown", async () => {
    world.book = new Set(['b'])
    const members = await start()
    members.onStopping(true)
    members.forget('b', true)
    await members.stop()
    assert.deepEqual([...world.book], ['b'])
  })
})
