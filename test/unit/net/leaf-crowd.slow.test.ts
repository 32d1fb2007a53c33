/** More leaves than a member takes handshakes of, and probes, over real connections. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { KnownNames } from '../../../src/net/connect/known-names.ts'
import { notingLog } from '../../integration/contract/libp2p-world.ts'
import { Prober } from '../../../src/net/dial/prober.ts'
import { LEAF_HANDSHAKES_MAX } from '../../../src/net/leaf-links/leaf-server.ts'
import { pathOf } from '../../../src/net/policy/targets.ts'
import { until } from '../../harness/waits.ts'
import { LEAF_PROTOCOL, LeafFleet } from './leaf-fixture.ts'

const PATIENT = { tuning: { addressDialTimeoutMs: 600_000, dialTimeoutMs: 600_000 } }
/** A member accepts 100 connections a second from one address. */
const CONNECT_EVERY_MS = 15

/** Negotiates the handshake of a leaf, and never begins it. */
async function occupyHandshake(address: string): Promise<Socket> {
  const socket = connect(Number(address.split('/')[4]), '127.0.0.1').on('error', () => undefined)
  for (const line of ['/multistream/1.0.0\n', `${LEAF_PROTOCOL}\n`])
    socket.write(Buffer.concat([Uint8Array.of(line.length), Buffer.from(line)]))
  for (let answer = ''; !answer.includes(LEAF_PROTOCOL);)
    answer += String((await once(socket, 'data'))[0])
  return socket
}

describe('a member with a crowd of leaves', () => {
  const fleet = LeafFleet.use()

  it('lets a leaf wait for a free handshake, and admits a member meanwhile', async () => {
    const member = await fleet().member(undefined, PATIENT)
    const crowd: Socket[] = []
    while (crowd.length < LEAF_HANDSHAKES_MAX) {
      crowd.push(await occupyHandshake(member.address))
      await sleep(CONNECT_EVERY_MS)
    }
    const { network } = await fleet().leaf(await fleet().listLeaf(), [], PATIENT)
    await until('its socket', () => member.network.counters().connectionsInbound > crowd.length)
    await fleet().member(await member.machine.add('b'), { bootstrap: [member.address] })
    await until('the other member', () => member.network.neighbours().length === 1)
    assert.equal(network.status().member, undefined)
    crowd[0]!.destroy()
    await until('the leaf', () => network.status().member?.peer === member.peer)
    assert.equal(network.counters().dialsFailed, 0)
  })

  for (const listen of ['/ip4/127.0.0.1/tcp/0', '/ip4/127.0.0.1/tcp/0/ws']) {
    it(`neither counts nor logs more probes than it accepts connections in a second, at ${listen}`, async () => {
      const member = await fleet().member(undefined, { listen: [listen] })
      const prober = new Prober(
        new AbortController().signal,
        new KnownNames(undefined, notingLog([])),
      )
      const probe = { address: pathOf(member.address), timeoutMs: 60_000 }
      const lines = member.log.length
      for (let count = 0; count < 200; count++)
        assert.equal(await prober.probe({ ...probe, beganAt: performance.now() }), 'answered')
      assert.equal(member.log.length, lines)
      const { network } = await fleet().leaf(await fleet().listLeaf())
      await until('the leaf', () => network.status().member !== undefined)
      const counts = [member.network.counters().connectionsInbound, network.counters().dialsFailed]
      assert.deepEqual(counts, [1, 0])
    })
  }
})
