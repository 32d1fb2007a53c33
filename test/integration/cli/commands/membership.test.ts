/** The commands that show and change who belongs to the fleet. */
import assert from 'node:assert/strict'
import type { AllowView, Member } from '../../../../src/api/membership.ts'
import type { AllowChange } from '../../../../src/api/requests.ts'
import { HearsayError } from '../../../../src/errors.ts'
import { describeOneMap } from '../../../harness/each-map.ts'
import { lines, promptAtStubs, said } from '../../../harness/prompt.ts'
import { HOUR_MS, NOW, peer, status } from '../../../harness/status-fixture.ts'
import { printed } from '../../../harness/typing.ts'

const idOf = (letter: string): string => `12D3KooW${letter.repeat(44)}`
const [ANNA, BEN, OUTSIDER] = [idOf('a'), idOf('b'), idOf('s')]
const ADDRESS = '/ip4/127.0.0.1/tcp/4001'
const MEMBERS: Member[] = [
  { peer: ANNA, name: 'anna', state: 'linked', addresses: [] },
  {
    peer: BEN,
    name: 'ben',
    state: 'away',
    addresses: [],
    lastSeen: NOW - 2 * HOUR_MS,
    configuredAt: [ADDRESS],
  },
  { peer: idOf('c'), name: 'carla', state: 'replaced', addresses: [], lastSeen: NOW - 3 * HOUR_MS },
  { peer: idOf('d'), name: 'dora', state: 'away', addresses: [], lastSeen: NOW - 2 * HOUR_MS + 1 },
  { peer: idOf('e'), name: 'emil', state: 'refused', addresses: [], lastSeen: NOW - 9 * HOUR_MS },
]

describeOneMap('membership commands:', (served) => {
  const { daemon, replace, type, shows, showsPeople, json } = promptAtStubs(served)
  beforeEach(() => replace(daemon().membership, 'members', () => MEMBERS))

  describe('"hearsay allow"', () => {
    const view: AllowView = {
      inForce: true,
      peers: [
        { peer: ANNA, from: 'command' },
        { peer: OUTSIDER, from: 'configuration' },
      ],
      removed: [BEN],
    }
    const summary = '2 peers may connect, and no others'

    it('lists peers with their names, and marks the entries that come from the configuration', async () => {
      replace(daemon().membership, 'allowList', () => view)
      await shows('allow list', {
        out: lines(`${ANNA}  anna`, `${OUTSIDER}  (configuration)`),
        err: said(summary, `in the configuration, but removed with "hearsay allow remove": ${BEN}`),
      })
      assert.deepEqual(await json('allow list'), view)
    })

    it('distinguishes an absent allow list from an empty one', async () => {
      await shows('allow list', {
        err: said('there is no allow list: every peer that has the network key may connect'),
      })
      replace(daemon().membership, 'allowList', () => ({ inForce: true, peers: [], removed: [] }))
      await shows('allow list', { err: said('the allow list is empty: no peer may connect') })
    })

    const changes: [words: string, change: AllowChange][] = [
      [`add anna ${OUTSIDER}`, { add: [ANNA, OUTSIDER] }],
      ['add --connected', { add: [], addLinked: true }],
      ['add --connected', { add: [], addLinked: true }],
      ['add anna --force', { add: [ANNA], force: true }],
      ['remove ben', { remove: [BEN] }],
      ['off', { off: true }],
    ]
    for (const [words, change] of changes) {
      it(`asks the daemon to change the allow list when given "${words.replace(OUTSIDER, 'PEER_ID')}"`, async () => {
        const asked: AllowChange[] = []
        replace(daemon().membership, 'changeAllowList', async (one) => {
          asked.push(one)
          return { ...view, hungUp: [BEN] }
        })
        await shows(`allow ${words}`, { out: 'disconnected ben\n', err: said(summary) })
        assert.deepEqual(asked, [change])
        assert.deepEqual(await json(`allow ${words}`), { ...view, hungUp: [BEN] })
      })
    }
  })

  describe('removing a peer', () => {
    const stillDialled = said(
      `${ADDRESS} is in the setting bootstrap, so hearsayd continues to connect to it. If the daemon will not return, remove the address there and restart hearsayd`,
    )

    function forgotten(): string[] {
      const peers: string[] = []
      replace(daemon().membership, 'forget', (one) => void peers.push(one))
      return peers
    }

    it('with "hearsay remove --local" warns if the peer is still configured as a bootstrap address', async () => {
      const peers = forgotten()
      await shows('remove --local ben', { out: 'forgot ben\n', err: stillDialled })
      assert.deepEqual(await json('remove --local anna'), { peer: ANNA })
      assert.deepEqual(peers, [BEN, ANNA])
    })

    it('with "hearsay remove --local --away" affects only peers that have been offline for at least the given time', async () => {
      const peers = forgotten()
      await shows('remove --local --away 4h', { err: said('no daemon has been away for 4h') })
      await shows('remove --local --away 2h', {
        out: lines('forgot ben', 'forgot carla'),
        err: stillDialled,
      })
      assert.deepEqual(peers, [BEN, idOf('c')])
      assert.deepEqual(await json('remove --local --away 3h'), [{ peer: idOf('c'), name: 'carla' }])
    })

    it('with "hearsay remove" requests the removal on all cluster members, not only locally', async () => {
      const calls: unknown[] = []
      replace(daemon().membership, 'forget', (...args) => void calls.push(args))
      await shows('remove anna', { out: 'forgot anna\n' })
      await shows('remove --away 3h', { out: 'forgot carla\n' })
      assert.deepEqual(calls, [
        [ANNA, { fleet: true }],
        [idOf('c'), { fleet: true }],
      ])
    })

    it('does not report success if the daemon rejects the request', async () => {
      replace(daemon().membership, 'forget', () => {
        throw new HearsayError('UNKNOWN_PEER', 'it is not known')
      })
      const refused = { code: 1, err: said('it is not known (UNKNOWN_PEER)') }
      await shows('remove --local ben', refused)
      await shows('remove --local --away 3h', refused)
    })
  })

  it('connect prints the peer id, and the name if it is known', async () => {
    replace(daemon(), 'connect', async () => ANNA)
    await shows(`connect ${ADDRESS}`, { out: `connected to anna (${ANNA})\n` })
    replace(daemon(), 'connect', async () => OUTSIDER)
    await shows(`connect ${ADDRESS}`, { out: `connected to ${OUTSIDER}\n` })
  })

  it('JSON output is one line in a pipe, and indented on a terminal', async () => {
    replace(daemon(), 'connect', async () => ANNA)
    await shows(`connect ${ADDRESS} --json`, { out: `{"peer":"${ANNA}"}\n` })
    await showsPeople(`connect ${ADDRESS} --json`, { out: `{\n  "peer": "${ANNA}"\n}\n` })
  })

  it('members and peers print a table, or JSON', async () => {
    replace(daemon(), 'peers', () => [peer])
    assert.match(printed(await type('members')), /^NAME .*\nanna +connected .*\nben +away for 2h /)
    assert.match(printed(await type('peers')), /^PEER .*\nedge-8 .*\n$/)
    assert.deepEqual(await json('members'), MEMBERS)
    assert.deepEqual(await json('peers'), [peer])
  })

  it("peers shows the end of the peer id if the peer's name is not known yet", async () => {
    replace(daemon(), 'peers', () => [{ ...peer, name: '' }])
    assert.match(printed(await type('peers')), /^PEER .*\n…BBBBBBBB /)
  })

  it('peers --known lists the most recently seen daemon first', async () => {
    replace(daemon().membership, 'known', () => [
      { peer: 'old', addresses: ['/a', '/b'], lastSeen: NOW - HOUR_MS, linked: false },
      { peer: 'new', addresses: [], lastSeen: NOW, linked: true },
    ])
    await shows('peers --known', {
      out: lines('PEER  STATE        ADDRESSES', 'new   connected', 'old   seen 1h ago  /a /b'),
    })
  })

  it('id prints the peer id, the addresses, or all as JSON', async () => {
    replace(daemon(), 'status', async () => status)
    const { peerId, name, version, addresses, cluster } = status
    await shows('id', { out: lines(peerId) })
    await shows('id --addresses', { out: lines(...addresses) })
    assert.deepEqual(await json('id'), { peerId, name, version, addresses, cluster })
  })
})
