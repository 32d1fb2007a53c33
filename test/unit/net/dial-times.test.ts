/** The exact moments at which the dial loop dials, and the addresses that it uses. */
import assert from 'node:assert/strict'
import { AddressBook } from '../../../src/net/address/address-book.ts'
import type { MemberDialTuning } from '../../../src/net/policy/member-targets.ts'
import { ringNeighbours } from '../../../src/net/policy/neighbourhood.ts'
import { notingLog } from '../../integration/contract/libp2p-world.ts'
import type { LogLine } from '../../integration/contract/libp2p-world.ts'
import { useTimeAndChance } from './time-and-chance.ts'
import { HOUR_MS, MINUTE_MS } from '../../harness/stopped-time.ts'
import { startMemberDialler } from './member-dialler.ts'
import type { MemberDialler, MemberDiallerDeps } from './member-dialler.ts'
import { peerId } from './peer-ids.ts'

/** With a random number of 0.5, a pause is three quarters of its limit: 300, 600, 1200, 2400 ms. */
const TUNING: MemberDialTuning = {
  dialBackoffMinMs: 400,
  dialBackoffMaxMs: 3_200,
  linksWanted: 24,
  exploreIntervalMs: HOUR_MS,
}
const P = peerId(1)
const at = (port: number): string => `/ip4/10.0.0.1/tcp/${port}`
const peers = (count: number): string[] => Array.from({ length: count }, (_, i) => `peer${i}`)

describe('the dial loop', () => {
  const time = useTimeAndChance()
  let book: AddressBook
  let log: LogLine[]
  let linked: Set<string>
  let excluded: Set<string>
  let own: Set<string>
  let dials: { ms: number; peer: string; addresses: string[] }[]
  let answer: (peer: string) => Promise<string>

  const refuse = (): Promise<string> => Promise.reject(new Error('no'))
  const hang = (): Promise<string> => new Promise(() => undefined)
  const accept = async (peer: string): Promise<string> => {
    await Promise.resolve()
    linked.add(peer)
    return peer
  }

  beforeEach(async () => {
    log = []
    book = await AddressBook.open(undefined, notingLog(log))
    linked = new Set()
    excluded = new Set()
    own = new Set()
    dials = []
    answer = refuse
  })

  /** `P` is at every address that names no peer. */
  function start(
    bootstrap: string[] = [],
    tuning: Partial<MemberDialTuning> = {},
    more: Partial<MemberDiallerDeps> = {},
  ): MemberDialler {
    return startMemberDialler(bootstrap, {
      self: 'self',
      dial: (addresses) => {
        const peer = addresses[0]?.split('/p2p/')[1] ?? P
        // A loop without pauses must fail the test, not block it.
        return dials.push({ ms: performance.now(), peer, addresses }) > 300 ? hang() : answer(peer)
      },
      linked: () => linked,
      allows: (peer) => !excluded.has(peer),
      isOwn: (address) => own.has(address),
      book,
      tuning: { ...TUNING, ...tuning },
      log: notingLog(log),
      ...more,
    })
  }

  function know(...all: string[]): void {
    for (const peer of all) book.markSeen(peer, [at(1)])
  }

  /** The dials since the last look and within the next `ms`. Their times count from now. */
  async function dialsWithin(ms: number): Promise<typeof dials> {
    const now = performance.now()
    await time.pass(ms)
    return dials.splice(0).map((dial) => ({ ...dial, ms: dial.ms - now }))
  }
  const timesWithin = async (ms: number): Promise<number[]> =>
    (await dialsWithin(ms)).map((dial) => dial.ms)
  const peersWithin = async (ms: number): Promise<string[]> =>
    (await dialsWithin(ms)).map(({ peer }) => peer).sort()

  describe('with enough links', () => {
    let reachable: Set<string>
    const FULL = { linksWanted: 6 }
    const isReachable = (peer: string): boolean => linked.has(peer) || reachable.has(peer)

    beforeEach(() => {
      reachable = new Set()
      // Enough peers for the ring, so that the one in question is no neighbour on it.
      for (const peer of peers(200)) linked.add(peer)
      assert.ok(!ringNeighbours('self', [...linked, P]).has(P))
    })

    for (const [what, bootstrap] of [
      ['a bootstrap address', [at(1)]],
      ['a peer of the address book', []],
    ] as const) {
      it(`dials ${what} with backoff while no path leads there`, async () => {
        know(P)
        linked.add(P)
        const dialler = start([...bootstrap], FULL, { isReachable })
        await time.pass(HOUR_MS / 4)
        linked.delete(P)
        dialler.linkDown(P, true)
        assert.deepEqual(await timesWithin(8_000), [300, 600, 1_200, 2_400, 4_800, 7_200])
        reachable.add(P)
        assert.deepEqual(await timesWithin(10 * MINUTE_MS), [])
      })
    }

    it('dials a bootstrap address that has never answered, but not each address of a long bootstrap list', async () => {
      const directory = Array.from({ length: 100 }, (_, i) => at(i + 1))
      start(directory, FULL, { isReachable })
      assert.deepEqual(await timesWithin(MINUTE_MS), [])
      answer = accept
      start([at(1)], FULL, { isReachable })
      assert.deepEqual(await peersWithin(MINUTE_MS), [P])
    })

    it('finds its hub among a thousand members whose addresses do not answer', async () => {
      const strangers = peers(1_200).slice(200)
      for (const peer of strangers) book.addReportedAddresses(peer, [at(2)])
      know(P)
      answer = (peer) => (peer === P ? refuse() : hang())
      start([], FULL, { isReachable })
      const dialled = await peersWithin(MINUTE_MS)
      assert.ok(dialled.filter((peer) => peer !== P).length <= 8, dialled.join())
      answer = (peer) => (peer === P ? accept(peer) : hang())
      await time.pass(TUNING.dialBackoffMaxMs)
      assert.ok(linked.has(P))
    })

    it('dials a peer whose link was pruned only if no other path is left', async () => {
      know(P)
      reachable.add(P)
      start([], { linksWanted: 1_000 }, { isReachable }).onLinkPruned(P)
      assert.deepEqual(await peersWithin(MINUTE_MS), [])
      reachable.clear()
      answer = accept
      assert.deepEqual(await peersWithin(TUNING.dialBackoffMaxMs), [P])
    })

    it('does not dial a peer during a pause that the peer has asked for', async () => {
      know(P)
      start([], FULL, { isReachable }).pause(P, MINUTE_MS)
      dials.length = 0
      assert.deepEqual(await peersWithin(MINUTE_MS - 1), [])
      assert.deepEqual(await peersWithin(TUNING.dialBackoffMaxMs), [P])
    })
  })

  describe('with a bootstrap address', () => {
    it('dials at once, then with exponential backoff up to the limit', async () => {
      start([at(1), at(1)])
      assert.deepEqual(await timesWithin(7_000), [0, 300, 900, 2_100, 4_500, 6_900])
      const reason = 'Error: no'
      assert.deepEqual(log.slice(0, 2), [
        {
          level: 'warn',
          message: 'bootstrap peer not reached; retrying',
          fields: { address: at(1), reason },
        },
        {
          level: 'debug',
          message: 'dial failed',
          fields: { addresses: [at(1)], failures: 2, reason },
        },
      ])
    })

    it('logs nothing after it has stopped, even if a pending dial fails', async () => {
      start([at(1)]).stop()
      time.assertNoTimers()
      assert.deepEqual([await timesWithin(5_000), log], [[0], []])
    })

    it('neither warns nor dials again when the address turns out to be its own', async () => {
      start([at(1)])
      own.add(at(1))
      assert.deepEqual(await timesWithin(5_000), [0])
      assert.deepEqual(
        log.map(({ level }) => level),
        ['debug'],
      )
    })

    it('does not dial while a dial is in progress', async () => {
      answer = hang
      start([at(1)]).resetBackoff()
      assert.deepEqual(await timesWithin(2 * MINUTE_MS), [0])
    })

    it('does not dial the same peer from the address book as well', async () => {
      answer = hang
      know(P)
      const dialler = start([`${at(2)}/p2p/${P}`])
      assert.deepEqual(await timesWithin(2 * MINUTE_MS), [0])
      dialler.stop()
      answer = refuse
      start([at(1)])
      assert.deepEqual(await timesWithin(1_000), [0, 300, 900])
    })

    it('skips an address known to belong to a connected or disallowed peer', async () => {
      know(P)
      linked.add(P)
      excluded.add(peerId(2))
      start([at(1), `${at(2)}/p2p/${P}`, `${at(3)}/p2p/${peerId(2)}`, at(4)])
      assert.deepEqual(await dialsWithin(0), [{ ms: 0, peer: P, addresses: [at(4)] }])
    })

    for (const bootstrap of [at(1), `${at(1)}/p2p/${P}`]) {
      it(`falls back to the same peer's other addresses after a failed dial (peer identified by ${bootstrap === at(1) ? 'the address book' : 'a /p2p suffix'})`, async () => {
        book.markSeen(P, [at(1)], [at(2)])
        start([bootstrap]).onPeerDiscovered(P, [at(3)])
        const tried = (await dialsWithin(300)).map(({ addresses }) => addresses)
        assert.deepEqual(tried, [
          [bootstrap],
          [bootstrap, `${at(3)}/p2p/${P}`, `${at(2)}/p2p/${P}`],
        ])
      })
    }

    it('dials only as many addresses as it needs to reach the target number of links', async () => {
      answer = hang
      linked.add('other')
      start([at(1), at(2), at(3)], { linksWanted: 3 })
      assert.deepEqual(await timesWithin(5_000), [0, 0])
    })

    it('warns of a peer only when it has been away for ten seconds', async () => {
      answer = accept
      const dialler = start([at(1)])
      await dialsWithin(MINUTE_MS)
      answer = refuse
      linked.clear()
      dialler.linkDown(P, true)
      const warnings = (): number => log.filter(({ level }) => level === 'warn').length
      assert.ok((await dialsWithin(9_900)).length > 3)
      assert.equal(warnings(), 0)
      await dialsWithin(TUNING.dialBackoffMaxMs)
      assert.equal(warnings(), 1)
    })

    it('does not redial early when an unrelated peer disconnects', async () => {
      const dialler = start([at(1)])
      await dialsWithin(2_100)
      dialler.linkDown('other', true)
      assert.deepEqual(await timesWithin(2_400), [2_400])
    })
  })

  describe('(membership roster)', () => {
    const roster = { hasRoster: true, isRemoved: (peer: string) => excluded.has(peer) }
    const Q = peerId(2)

    it('dials fallback addresses with backoff while no peer is connected, and only rarely otherwise', async () => {
      const dialler = start([], {}, { roster, fallback: () => [at(1)] })
      assert.deepEqual(await timesWithin(7_000), [300, 900, 2_100, 4_500, 6_900])
      const warnings = log.filter(({ level }) => level === 'warn').map(({ message }) => message)
      assert.deepEqual(warnings, ['no member is reached; retrying'])
      linked.add('other')
      assert.equal((await timesWithin(HOUR_MS)).length, 6)
      linked.clear()
      dialler.linkDown('other', true)
      assert.deepEqual(await timesWithin(1_000), [0, 300, 900])
    })

    for (const hasRoster of [true, false]) {
      it(`${hasRoster ? 'connects' : 'does not connect'} to a new peer at a known peer's address if there is ${hasRoster ? 'a' : 'no'} roster`, async () => {
        know(P)
        linked.add('other')
        const mismatch = `Payload identity key ${Q} does not match expected remote identity key ${P}`
        answer = (peer) => (peer === Q ? accept(Q) : Promise.reject(new Error(mismatch)))
        start([], {}, { roster: { ...roster, hasRoster: hasRoster } })
        await time.pass(1_000)
        assert.equal(linked.has(Q), hasRoster)
      })
    }

    it("dials a removed member's address only without the peer id, since a replacement may listen there", async () => {
      know(P)
      excluded.add(P)
      start([at(1), `${at(2)}/p2p/${P}`], {}, { roster })
      assert.deepEqual(await dialsWithin(0), [{ ms: 0, peer: P, addresses: [at(1)] }])
    })
  })

  for (const kind of ['a bootstrap peer', 'a peer from the address book']) {
    describe(`with ${kind}`, () => {
      function startWithPeer(): MemberDialler {
        if (kind === 'a bootstrap peer') return start([at(1)])
        know(P)
        return start()
      }

      it('backs off further after each short-lived link, and resets the backoff after a stable one', async () => {
        answer = accept
        const dialler = startWithPeer()
        assert.deepEqual(await peersWithin(5_000), [P])
        const pauses: number[] = []
        for (const stable of [false, false, false, true]) {
          linked.delete(P)
          dialler.linkDown(P, stable)
          pauses.push(...(await timesWithin(5_000)))
        }
        assert.deepEqual(pauses, [300, 600, 1_200, 300])
      })

      it('resets its backoff when the admission rules change', async () => {
        const dialler = startWithPeer()
        await dialsWithin(2_500)
        dialler.resetBackoff()
        assert.deepEqual(await timesWithin(1_200), [300, 600, 1_200])
        dialler.stop()
        time.assertNoTimers()
      })
    })
  }

  describe('with the address book', () => {
    it('dials each allowed peer that has an address, after an initial delay, and logs failures only at debug level', async () => {
      book.markSeen(P, [at(1)], [at(2)])
      book.markSeen('without an address', [])
      know('excluded')
      excluded.add('excluded')
      start()
      const addresses = [`${at(1)}/p2p/${P}`, `${at(2)}/p2p/${P}`]
      assert.deepEqual(await dialsWithin(300), [{ ms: 300, peer: P, addresses }])
      assert.deepEqual(
        log.map(({ level }) => level),
        ['debug'],
      )
    })

    it('still dials a known peer while dead bootstrap addresses use up the budget', async () => {
      know(P)
      const dead = [2, 3, 4, 5, 6, 7].map((port) => `${at(port)}/p2p/${peerId(port)}`)
      start(dead, { dialBackoffMaxMs: 1_000 }, { isSilent: (address) => address !== at(1) })
      await dialsWithin(30_000)
      const dialled = await peersWithin(MINUTE_MS)
      assert.ok(dialled.includes(P) && dialled.length < 150, dialled.join())
    })

    it('counts a short-lived link as a failure, even if the peer dialled', async () => {
      const dialler = start()
      know(P)
      dialler.linkDown(P, false)
      assert.deepEqual(await timesWithin(1_000), [300, 900])
    })

    it('resets its backoff when it learns a new address', async () => {
      know(P)
      const dialler = start()
      await dialsWithin(2_400)
      dialler.onAddressesLearned([P])
      assert.deepEqual(await timesWithin(1_200), [300, 600, 1_200])
    })

    it('keeps backing off after a short-lived link, even if the peer announced a new address', async () => {
      know(P)
      const dialler = start()
      await dialsWithin(2_400)
      linked.add(P)
      dialler.onAddressesLearned([P])
      linked.delete(P)
      dialler.linkDown(P, false)
      assert.deepEqual(await timesWithin(2_400), [2_400])
    })

    it('clears the failure count of a forgotten peer', async () => {
      know(P)
      const dialler = start()
      await dialsWithin(2_400)
      book.forget(P)
      assert.deepEqual(await timesWithin(5_000), [])
      dialler.onPeerDiscovered(P, [at(1)])
      assert.deepEqual(await timesWithin(600), [300, 600])
    })

    it('does not dial twice if a peer is forgotten and found again during a dial', async () => {
      answer = hang
      know(P)
      const dialler = start()
      await dialsWithin(300)
      book.forget(P)
      await time.pass(MINUTE_MS)
      dialler.onPeerDiscovered(P, [at(1)])
      assert.deepEqual(await timesWithin(5_000), [])
    })

    it('does not dial a paused peer until the most recently set pause expires or is cancelled', async () => {
      know(P)
      const dialler = start()
      dialler.pause(P, HOUR_MS)
      assert.deepEqual(await timesWithin(5_000), [])
      dialler.pause(P, 1_000)
      assert.deepEqual(await timesWithin(1_000), [1_000])
      dialler.pause(P, HOUR_MS)
      assert.deepEqual(await timesWithin(5_000), [])
      dialler.resume(P)
      assert.deepEqual(await timesWithin(0), [0])
    })

    for (const [linksWanted, count] of [
      [6, 6],
      [24, 8],
    ] as const) {
      it(`dials ${count} peers at a time if it wants ${linksWanted} links`, async () => {
        answer = hang
        know(...peers(12))
        start([], { linksWanted })
        assert.deepEqual(await timesWithin(2 * MINUTE_MS), Array(count).fill(300))
      })
    }
  })

  describe('(target link count reached)', () => {
    const ringOf = (all: string[]): string[] => [...ringNeighbours('self', all)].sort()

    it('dials only its neighbours on the hash ring', async () => {
      answer = accept
      know(...peers(12))
      start([at(2)], { linksWanted: 0 })
      assert.deepEqual(await peersWithin(2 * MINUTE_MS), ringOf(peers(12)))
    })

    it('stops dialling a peer after two failures, and retries after ten minutes', async () => {
      know(P)
      start([], { linksWanted: 0 })
      assert.deepEqual(await timesWithin(10 * MINUTE_MS), [300, 600])
      assert.deepEqual(await peersWithin(2 * MINUTE_MS), [P])
    })

    it('still dials one additional address per interval, with jitter', async () => {
      time.random = 0.75
      start([at(1), at(2)], { linksWanted: 0, exploreIntervalMs: 80_000 })
      assert.deepEqual(await timesWithin(300_000), [100_000, 200_000, 300_000])
    })
  })

  describe('with peers discovered by mDNS', () => {
    it('tries the announced addresses before those in the address book', async () => {
      book.markSeen(P, [at(1), at(2)])
      start().onPeerDiscovered(P, [at(2), at(3)])
      const addresses = [2, 3, 1].map((port) => `${at(port)}/p2p/${P}`)
      assert.deepEqual(await dialsWithin(300), [{ ms: 300, peer: P, addresses }])
    })

    it('forgets a discovered peer after ten minutes', async () => {
      const tuning = { dialBackoffMinMs: 160_000, dialBackoffMaxMs: 160_000 }
      start([], tuning).onPeerDiscovered(P, [at(1)])
      assert.deepEqual(
        await timesWithin(20 * MINUTE_MS),
        [2, 4, 6, 8].map((minutes) => minutes * MINUTE_MS),
      )
    })

    it('remembers only the first 64 discovered peers', async () => {
      const dialler = start()
      for (const peer of peers(66)) dialler.onPeerDiscovered(peer, [at(1)])
      assert.deepEqual(await peersWithin(300), peers(64).sort())
    })
  })
})
