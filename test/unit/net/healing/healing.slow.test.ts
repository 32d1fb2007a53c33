/** The policy of dialling against seeded faults. `HEARSAY_SEED=N` begins at seed N, and a failure prints its scenario. */
import assert from 'node:assert/strict'
import { TUNING_DEFAULTS } from '../../../../src/net/tuning.ts'
import { SCALE } from '../../../harness/scale.ts'
import { SEED } from '../../../harness/seed.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { HOUR_MS, MINUTE_MS } from '../../../harness/stopped-time.ts'
import { VirtualClock } from '../../../harness/virtual-clock.ts'
import { History } from './history.ts'
import { ModelDaemon } from './model-daemon.ts'
import { HANDSHAKE_ROUND_TRIPS } from './model-dial.ts'
import { ModelPeer } from './model-network.ts'
import { regressionsOf } from './regressions.ts'
import { drawScenario } from './scenario.ts'

const SEEDS = 100 * SCALE
const NEAR = {
  roundTripMs: 1,
  writeEveryMs: 200,
  writers: 'daemon',
  offlineMs: 0,
  addresses: 1,
} as const

describe('the dial policy on a model network', function () {
  this.timeout(SCALE * 5 * MINUTE_MS)

  it(`heals in time, within its budget, and keeps working links, for ${SEEDS} seeds`, () => {
    const failures: string[] = []
    for (let seed = SEED; seed < SEED + SEEDS; seed++) {
      try {
        History.play(drawScenario(seed))
      } catch (error) {
        failures.push(`seed ${seed}: ${(error as Error).message}`)
      }
    }
    assert.deepEqual(failures, [])
  })

  for (const role of ['member', 'leaf'] as const) {
    for (const [title, scenario] of Object.entries(regressionsOf(role)))
      it(`a ${role} ${title}`, () => History.play(scenario))

    it(`keeps a ${role} that is cut off from a fleet of 1,000 within its budget`, () => {
      const history = History.begin(SEED, { ...NEAR, role, peers: 1_000, writeEveryMs: 1_000 })
      history.outage(3 * MINUTE_MS)
    })

    it(`lets a metered ${role} probe only after a change of its own network`, () => {
      const history = History.begin(SEED, { ...NEAR, role, peers: 1, profile: 'metered' })
      const [hub] = history.peers
      hub!.cut = 'both'
      history.pass(HOUR_MS)
      assert.equal(history.daemon.probes, 0)
      hub!.cut = 'none'
      history.unplug(MINUTE_MS, true)
      history.pass(MINUTE_MS)
      history.unplug(3_000, true)
      assert.ok(history.daemon.probes <= 30, `${history.daemon.probes} probes`)
    })

    it(`does not let a ${role} wait for a handshake that it began at its last address`, () => {
      const history = History.begin(SEED, { ...NEAR, role, peers: 1 })
      const [hub] = history.peers
      hub!.handshakeMs = 1_500
      history.daemon.endLinkWith(hub!)
      history.pass(1_100)
      assert.equal(history.daemon.sockets.handshakes.get(hub!)?.length, 2)
      hub!.handshakeMs = 10
      history.unplug(3_000, true)
    })

    it(`lets a ${role} find its hub at another address, however long it was between two networks`, () => {
      const history = History.begin(SEED, { ...NEAR, role, peers: 1, addresses: 8 })
      for (const ms of [0, 2_000, MINUTE_MS, 10 * MINUTE_MS]) {
        history.unplug(ms, true, 1 - history.daemon.line.network)
        history.pass(MINUTE_MS)
      }
    })

    it(`lets a ${role} find its hub at another address if the new network works only later`, () => {
      const history = History.begin(SEED, { ...NEAR, role, peers: 1, addresses: 8 })
      for (const ms of [2_000, 5_000, 20_000, 10 * MINUTE_MS]) {
        history.moveBeforeUplink(ms, 1 - history.daemon.line.network)
        history.pass(MINUTE_MS)
        history.moveBeforeUplink(ms, history.daemon.line.network)
        history.pass(MINUTE_MS)
      }
    })

    it(`lets a ${role} dial at once if a new address takes the place of its old one`, () => {
      const setting = { ...NEAR, role, peers: 1, addresses: 2, writers: 'peers' } as const
      const history = History.begin(SEED, setting)
      const { daemon, peers } = history
      for (let count = 0; count < 4; count++) {
        Object.assign(daemon.line, { address: `10.9.1.${count}`, network: 1 - daemon.line.network })
        history.pass(200)
        history.assertHeals(1_100, peers)
        history.pass(MINUTE_MS)
      }
    })

    it(`does not let the first probe of a ${role} on a new network cancel its first dial`, () => {
      const history = History.begin(SEED, { ...NEAR, role, peers: 1 })
      const { daemon, peers } = history
      daemon.sockets.upgradeMs = 20
      const handshakes = (): number => daemon.sockets.handshakes.get(peers[0]!)!.length
      const before = handshakes()
      for (let count = 0; count < 4; count++) {
        history.unplug(MINUTE_MS, true)
        history.pass(MINUTE_MS)
      }
      assert.equal(handshakes(), before + 4)
    })

    for (const roundTripMs of [1, 3_000]) {
      it(`lets a ${role} dial once if all addresses of its hub return, ${roundTripMs} ms away`, () => {
        const history = History.begin(SEED, { ...NEAR, role, peers: 1, addresses: 8, roundTripMs })
        const { daemon, peers } = history
        daemon.sockets.upgradeMs = 2 * roundTripMs
        daemon.line.isEverywhere = true
        peers[0]!.cut = 'both'
        history.pass(5 * MINUTE_MS)
        const { cancelled } = daemon
        peers[0]!.cut = 'none'
        history.assertHeals(2_000, peers)
        // That one is from the time of the outage.
        assert.ok(daemon.cancelled <= cancelled + 1, `${daemon.cancelled - cancelled} cancelled`)
      })

      it(`lets a ${role} notice the quick restart of a hub with many addresses, ${roundTripMs} ms away`, () => {
        const history = History.begin(SEED, { ...NEAR, role, peers: 1, addresses: 8, roundTripMs })
        for (let ms = 1_000; ms <= 8_000; ms += 250) {
          history.stopPeers(ms)
          history.pass(MINUTE_MS)
        }
      })
    }

    it(`lets only its backoff delay a ${role} that a hub with many addresses has refused`, () => {
      const history = History.begin(SEED, { ...NEAR, role, peers: 1, addresses: 8 })
      const { daemon, peers } = history
      peers[0]!.process = 'refusing'
      daemon.endLinkWith(peers[0]!)
      history.pass(3_000)
      peers[0]!.process = 'running'
      // The dial first waits for the other addresses.
      history.assertHeals(10_000, peers)
    })

    it(`lets a ${role} probe only the address of its link, in one outage after another`, () => {
      const history = History.begin(SEED, { ...NEAR, role, peers: 3, addresses: 8 })
      for (let ms = 15_000; ms < 20_000; ms += 1_000) {
        history.outage(ms)
        history.pass(MINUTE_MS)
      }
    })

    it(`counts the sleep of a ${role} as silence of its distant link`, () => {
      const setting = { ...NEAR, role, peers: 1, roundTripMs: 500, writers: 'peers' } as const
      const history = History.begin(SEED, setting)
      const wakesAt = history.clock.now + 12_000
      history.suspend(12_000)
      const [link] = history.daemon.links.values()
      // A ping, a probe, and the new link.
      const mostMs = 500 + (4 + 1 + HANDSHAKE_ROUND_TRIPS) * setting.roundTripMs
      const tookMs = (link?.sample.upAt ?? Infinity) - wakesAt
      assert.ok(tookMs > 0 && tookMs <= mostMs, `${tookMs} ms`)
    })

    it(`adds no traffic to a ${role} that is idle`, () => {
      const clock = new VirtualClock()
      const peers = [new ModelPeer(1)]
      const daemon = new ModelDaemon({
        clock,
        random: new Seeded(SEED),
        peers,
        tuning: TUNING_DEFAULTS,
        role,
      })
      while (clock.step(HOUR_MS));
      assert.deepEqual([daemon.links.size, daemon.probes, daemon.pings], [1, 0, 0])
    })

    for (const [profile, writeEveryMs, pings] of [
      ['default', 200, 1],
      ['default', 1_000, 1],
      ['default', 2_000, 0],
      ['metered', 200, 0],
    ] as const) {
      it(`lets a ${role} ping ${pings} times for a feed of one write in ${writeEveryMs} ms (${profile})`, () => {
        const setting = {
          ...NEAR,
          role,
          peers: 1,
          profile,
          writeEveryMs,
          writers: 'peers' as const,
        }
        const history = History.begin(SEED, setting)
        history.setting.writeEveryMs = HOUR_MS
        history.pass(MINUTE_MS)
        assert.equal(history.daemon.pings, pings)
      })
    }

    it(`lets a ${role} check its link when it wakes up`, () => {
      const history = History.begin(SEED, { ...NEAR, role, peers: 1, profile: 'metered' })
      const { pings } = history.daemon
      history.daemon.sleptMs += HOUR_MS
      history.pass(1_000)
      assert.equal(history.daemon.pings, pings + 1)
    })

    it(`lets a ${role} dial at once if its hub has given up the link during a suspend`, () => {
      const history = History.begin(SEED, { ...NEAR, role, peers: 1 })
      const { daemon, peers } = history
      daemon.sleptMs += HOUR_MS
      history.pass(1_000)
      daemon.endLinkWith(peers[0]!)
      history.pass(100)
      assert.equal(daemon.links.size, 1)
    })

    it(`lets a ${role} hear its hub a second after a suspend of any length`, () => {
      const history = History.begin(SEED, { ...NEAR, role, peers: 1, writers: 'both' })
      for (let ms = 2_000; ms <= 20_000; ms += 750) {
        history.suspend(ms)
        history.pass(15_000)
      }
    })

    it(`does not let a ${role} wait for a link on which only its hub's direction has recovered`, () => {
      const history = History.begin(SEED, { ...NEAR, role, peers: 1, writers: 'both' })
      for (let ms = 2_000; ms <= 7_000; ms += 20) {
        history.unplug(ms, false)
        history.pass(15_000 + ms)
      }
    })

    it(`sends no ping, probe or dial when a ${role} gains or loses the addresses of containers`, () => {
      const history = History.begin(SEED, { ...NEAR, role, peers: 1, profile: 'metered' })
      const { daemon } = history
      const costs = (): number[] => [daemon.pings, daemon.line.syns.length]
      const before = costs()
      for (let count = 0; count < 100; count++) {
        daemon.otherAddresses = count % 2 === 0 ? [`172.17.${count}.1`] : []
        history.pass(2_000)
      }
      assert.deepEqual(costs(), before)
    })
  }

  it('dials the peer of a replaced link although it has more links than it wants', () => {
    const history = History.begin(SEED, { ...NEAR, role: 'member', profile: 'wan', peers: 40 })
    const { daemon } = history
    for (const peer of history.peers) daemon.adopt(peer)
    for (let ms = 3_000; ms <= 8_000; ms += 250) {
      history.pass(15_000)
      history.outage(ms)
    }
  })

  it('heals each of many links after an outage, although a write to a named map checks only one', () => {
    const history = History.begin(SEED, { ...NEAR, role: 'member', peers: 12, isNamedMap: true })
    for (let ms = 6_000; ms <= 12_000; ms += 500) {
      history.pass(MINUTE_MS)
      history.outage(ms)
      for (const peer of history.peers) history.assertHeals(1_000, [peer])
    }
  })

  it('keeps its budget while its links time out one after the other', () => {
    const history = History.begin(SEED, { ...NEAR, role: 'member', profile: 'wan', peers: 40 })
    for (let count = 0; count < 20; count++) {
      history.outage(2 * MINUTE_MS)
      history.pass(MINUTE_MS)
    }
  })

  for (const roundTripMs of [300, 3_000]) {
    it(`keeps its budget and heals if it starts in an outage, ${roundTripMs} ms from 40 peers`, () => {
      for (let offlineMs = 2_000; offlineMs <= 50_000; offlineMs += 2_000) {
        const setting = { ...NEAR, role: 'member', peers: 40, roundTripMs, offlineMs } as const
        History.begin(SEED + offlineMs, { ...setting, writeEveryMs: 1_000 })
      }
    })
  }

  it('dials again within about a minute if many dials to many addresses have failed at once', () => {
    const history = History.begin(SEED, { ...NEAR, role: 'member', peers: 40, addresses: 8 })
    const { daemon, peers } = history
    for (const peer of peers) peer.cut = 'both'
    for (const peer of peers) daemon.endLinkWith(peer)
    history.pass(15_000)
    // Its router has changed the uplink, so no probe is answered and no local address changes.
    daemon.line.network = 1
    for (const peer of peers) peer.cut = 'none'
    history.assertHeals(MINUTE_MS, peers)
  })

  it('heals in time although most of its former neighbours are gone for good', () => {
    const history = History.begin(SEED, { ...NEAR, role: 'member', peers: 20 })
    for (const peer of history.peers.slice(1)) {
      peer.isGone = true
      history.daemon.beyondReach.add(peer.id)
    }
    for (const ms of [5_000, 10_000, 20_000, 45_000, 50_000, 3 * MINUTE_MS]) {
      history.pass(2 * MINUTE_MS)
      history.outage(ms)
    }
  })

  it('spends less than a probe a minute on a member that has been gone for a day', () => {
    const history = History.begin(SEED, {
      ...NEAR,
      role: 'member',
      peers: 2,
      writeEveryMs: HOUR_MS,
    })
    const gone = history.peers[1]!
    gone.cut = 'both'
    history.daemon.beyondReach.add(gone.id)
    history.pass(24 * HOUR_MS)
    const { probes } = history.daemon
    history.pass(HOUR_MS)
    const inAnHour = history.daemon.probes - probes
    assert.ok(inAnHour > 0 && inAnHour < 60, `${inAnHour} probes`)
  })

  it('brings a crowd of leaves back to a restarted hub with one handshake each', () => {
    const clock = new VirtualClock()
    const hub = Object.assign(new ModelPeer(1), { handshakeMs: 28 })
    const options = { clock, peers: [hub], tuning: TUNING_DEFAULTS, role: 'leaf' as const }
    const leaves = Array.from(
      { length: 1_000 },
      (_, i) => new ModelDaemon({ ...options, random: new Seeded(SEED, `leaf ${i}`) }),
    )
    while (clock.step(MINUTE_MS));
    hub.process = 'stopped'
    for (const leaf of leaves) leaf.endLinkWith(hub)
    while (clock.step(3 * MINUTE_MS));
    hub.process = 'running'
    while (clock.step(3 * MINUTE_MS + leaves.length * hub.handshakeMs + 10_000));
    assert.equal(leaves.filter(({ links }) => links.size === 0).length, 0)
    assert.ok(leaves.every(({ sockets }) => sockets.handshakes.get(hub)?.length === 2))
  })
})
