/** Leaves and their members over real connections (L2, L4, N2, N4). */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { mock } from 'node:test'
import { CHANNELS_PROTOCOL } from '../../../src/net/channels/member-streams.ts'
import { encodeChannelMessage } from '../../../src/net/channels/messages.ts'
import type { ChannelMessage } from '../../../src/net/channels/messages.ts'
import { encodeFrame } from '../../../src/net/link/frames.ts'
import { pattern } from '../../integration/contract/transport.ts'
import { mutateBytes } from '../../tools/fuzz/mutate.ts'
import { Seeded } from '../../harness/seeded.ts'
import { addressWithoutPeerId } from '../../../src/net/address/addresses.ts'
import { until } from '../../harness/waits.ts'
import { LeafFleet, Noted } from './leaf-fixture.ts'
import type { Leaf, Member } from './leaf-fixture.ts'
import { keyThat, Proxy, RawPeer } from './libp2p-support.ts'

const MiB = 1024 * 1024
const text = (string: string): Buffer => Buffer.from(string)
const memberOf = (leaf: Leaf): string | undefined => leaf.network.status().member?.peer
const fails = (leaf: Leaf, why: RegExp): Promise<unknown> =>
  until(`the failure ${why}`, () => why.test(leaf.network.status().failure ?? ''))

describe('leaf node networking:', () => {
  const fleet = LeafFleet.use()

  async function twoMembers(more: Parameters<LeafFleet['member']>[1] = {}): Promise<Member[]> {
    const a = await fleet().member(undefined, more)
    const b = await fleet().member(await a.machine.add('b'), { ...more, bootstrap: [a.address] })
    await until('the receipt of b', () => a.machine.roster.removalReceiptOf(b.peer) !== undefined)
    await until('gossip', () => [a, b].every(({ network }) => network.neighbours()[0]?.gossip))
    return [a, b]
  }

  /** A leaf that is linked to this member, whichever it would have chosen. */
  async function leafAt(member: Member, maps: Parameters<LeafFleet['listLeaf']>[0]): Promise<Leaf> {
    const machine = await fleet().listLeaf(maps)
    machine.roster.removalReceiptOf = () => undefined
    const leaf = await fleet().leaf(machine, [member.address])
    await until('the link', () => memberOf(leaf) === member.peer)
    return leaf
  }

  for (const listen of ['/ip4/127.0.0.1/tcp/0', '/ip4/127.0.0.1/tcp/0/ws']) {
    it(`a read-only leaf node connects over ${listen.endsWith('/ws') ? 'WebSocket' : 'TCP'}, and is excluded from the protocols between cluster members`, async () => {
      const member = await fleet().member(undefined, { listen: [listen] })
      const leaf = await fleet().leaf(await fleet().listLeaf({ default: 'read' }))
      const reader = await Noted.start(leaf.network, 'default')
      await Promise.all([reader.linksTo(member), member.main.linksTo(leaf)])
      assert.equal(member.main.links.get(leaf.peer), 'reader')
      assert.equal(member.main.transport.neighbours()[0]?.role, 'reader')
      assert.deepEqual([member.network.neighbours(), member.network.addressBookEntries()], [[], []])
      assert.equal(member.network.connectedLeaves().length, 1)
      reader.transport.send(member.peer, 'control', text('question'))
      member.main.transport.send(leaf.peer, 'bulk', pattern(3 * MiB))
      member.network.publishPubsub(text('post'))
      member.main.transport.publish(text('delta'))
      await until('the messages', () => reader.messages.length + member.main.messages.length === 2)
      assert.ok(reader.messages[0]!.equals(pattern(3 * MiB)))
      assert.deepEqual(reader.gossip, [`${member.peer}: delta`])
    })
  }

  it('cluster members relay each gossip message once with its author unchanged, and drop gossip from read-only leaf nodes', async () => {
    const [a, b] = (await twoMembers()) as [Member, Member]
    const writer = await leafAt(a, { m: 'write' })
    const near = await leafAt(a, { m: 'read', default: 'read' })
    const far = await leafAt(b, { m: 'read' })
    const start = ({ network }: Member | Leaf): Promise<Noted> => Noted.start(network, 'm')
    const [onA, onB, onWriter] = await Promise.all([start(a), start(b), start(writer)])
    const [onNear, onFar] = await Promise.all([start(near), start(far)])
    const main = await Noted.start(near.network, 'default')
    await Promise.all([onA.linksTo(b, writer, near), onB.linksTo(a, far), a.main.linksTo(b, near)])
    onNear.transport.publish(text('of a reader'))
    await until('its refusal', () => onA.transport.counters().gossipTurnedAway === 1)
    onWriter.transport.publish(text('reading'))
    a.main.verdict = 'ignore'
    await until('the gossip of default', () => {
      b.main.transport.publish(text('price'))
      return main.gossip.includes(`${b.peer}: price`)
    })
    await until('the reading', () => onFar.gossip.length > 0 && onNear.gossip.length > 0)
    for (const { gossip } of [onA, onB, onNear, onFar]) {
      assert.deepEqual(gossip, [`${writer.peer}: reading`])
    }
    assert.deepEqual(onWriter.gossip, [])
  })

  it("a map's channel opens once both ends replicate the map, and closes without affecting other channels", async () => {
    const member = await fleet().member()
    const leaf = await leafAt(member, { m: 'write', default: 'read' })
    const main = await Noted.start(leaf.network, 'default')
    const onLeaf = await Noted.start(leaf.network, 'm')
    await main.linksTo(member)
    assert.equal(onLeaf.ups, 0)
    const onMember = await Noted.start(member.network, 'm')
    await onMember.linksTo(leaf)
    onMember.transport.send(leaf.peer, 'control', text('why'))
    onMember.transport.disconnect(leaf.peer, 'enough', 20)
    await until('the second channel', () => onMember.ups === 2)
    assert.deepEqual(onLeaf.messages, [text('why')])
    fleet().grant(leaf, 'm', 'read')
    assert.equal(onMember.transport.send(leaf.peer, 'control', text('late')), false)
    await onLeaf.linksTo()
    await onLeaf.transport.close()
    await Noted.start(leaf.network, 'm')
    await until('the new role', () => onMember.links.get(leaf.peer) === 'reader')
    assert.deepEqual([onLeaf.ups, main.ups], [2, 1])
  })

  it('the pause after a closed channel does not apply to a new link', async () => {
    const member = await fleet().member(undefined, { tuning: { reopenMs: 3_600_000 } })
    const machine = await fleet().listLeaf({ default: 'read' })
    for (let count = 0; count < 2; count++) {
      const leaf = await fleet().rogue(machine, member)
      await leaf.open('default')
      await member.main.linksTo(leaf)
      leaf.link.end('its network has changed')
      await member.main.linksTo()
    }
    assert.equal(member.main.ups, 2)
  })

  it('a leaf whose release was refused gets a channel at once on a new link', async () => {
    const member = await fleet().member()
    const machine = await fleet().listLeaf({ default: 'read' })
    for (let count = 0; count < 2; count++) {
      const leaf = await fleet().rogue(machine, member)
      await leaf.open('default')
      await member.main.linksTo(leaf)
      member.main.transport.disconnect(leaf.peer, 'UNKNOWN_VERSION: too old', 3_600_000)
      await member.main.linksTo()
      leaf.link.end('it is upgraded')
      await until('the end of the link', () => member.network.connectedLeaves().length === 0)
    }
    assert.equal(member.main.ups, 2)
  })

  it('a bulk transfer for one map does not starve another map on the link between two cluster members', async () => {
    const [a, b] = (await twoMembers()) as [Member, Member]
    const start = (map: string) => Promise.all([a, b].map((one) => Noted.start(one.network, map)))
    const [[large, largeOnB], [small, smallOnB]] = [await start('large'), await start('small')]
    await Promise.all([large!.linksTo(b), small!.linksTo(b)])
    for (let i = 0; i < 100; i++) large!.transport.send(b.peer, 'bulk', pattern(32 * 1024))
    small!.transport.send(b.peer, 'bulk', text('small'))
    let before = Infinity
    smallOnB!.messages.push = () => (before = largeOnB!.messages.length)
    await until('all messages', () => largeOnB!.messages.length === 100)
    assert.ok(before < 3, `${before} messages came first`)
  })

  it('cluster members open no stream for named maps until a named map exists', async () => {
    const member = await fleet().member()
    const key = await keyThat(false, member.peer)
    const raw = await RawPeer.start(key)
    await member.machine.roster.append(fleet().admin.admin, {
      type: 'member',
      peer: raw.self,
      name: 'raw',
    })
    let streams = 0
    await raw.node.handle(CHANNELS_PROTOCOL, () => void streams++)
    try {
      await raw.link(await raw.dial(member.address))
      await until('gossip', () => member.network.neighbours()[0]?.gossip === true)
      assert.equal(streams, 0)
      await Promise.all(['m', 'n'].map((map) => Noted.start(member.network, map)))
      await until('the stream', () => streams === 1)
    } finally {
      await raw.stop()
    }
  })

  describe('a cluster member', () => {
    it('disconnects a removed leaf node at once, and sends that node only the reason (L2)', async () => {
      const member = await fleet().member()
      const leaf = await leafAt(member, {})
      const { size } = leaf.machine.roster
      await member.machine.remove(leaf.machine)
      assert.deepEqual(member.network.connectedLeaves(), [])
      await fails(leaf, /was removed from the fleet/)
      assert.deepEqual([leaf.network.status().wasRemoved, leaf.machine.roster.size], [true, size])
    })

    it('rejects a leaf node that knows the handshake key but is not in the signed membership roster (L2)', async () => {
      const member = await fleet().member()
      const leaf = await fleet().leaf(await member.machine.outsider(), [member.address])
      await fails(leaf, /no member of this fleet/)
      assert.deepEqual([member.network.connectedLeaves(), leaf.machine.roster.size], [[], 0])
    })

    it('rejects a leaf node that has the wrong handshake key (L2)', async () => {
      await fleet().member()
      const more = { fingerprintKey: new Uint8Array(32) }
      await fails(await fleet().leaf(await fleet().listLeaf(), [], more), /accepts no leaves/)
    })

    it('limits connections from leaf nodes (connections.leaves) separately from connections from other members (L2)', async () => {
      const a = await fleet().member(undefined, { tuning: { leavesMax: 2, connectionsMax: 1 } })
      await leafAt(a, {})
      await leafAt(a, {})
      await fails(await fleet().leaf(await fleet().listLeaf()), /connections\.leaves/)
      const b = await fleet().member(await a.machine.add('b'), { bootstrap: [a.address] })
      await a.main.linksTo(b)
    })
  })

  describe('a leaf node', () => {
    it('discovers a new cluster member, and fails over to that member when its current upstream stops (L4)', async () => {
      const a = await fleet().member()
      const leaf = await fleet().leaf(await fleet().listLeaf())
      await until('the link', () => memberOf(leaf) === a.peer)
      const b = await fleet().member(await a.machine.add('b'), { bootstrap: [a.address] })
      await until('its address', () => leaf.machine.roster.removalReceiptOf(b.peer) !== undefined)
      await a.network.close()
      await until('the move', () => memberOf(leaf) === b.peer)
      await b.network.close()
      await fails(leaf, /nothing listens there/)
    })

    it('leaves a degraded upstream member only if another cluster member is healthier (L4)', async () => {
      const members = await twoMembers({ tuning: { pingAfterMs: 600 } })
      const leaf = await fleet().leaf(await fleet().listLeaf({ default: 'read' }))
      const reader = await Noted.start(leaf.network, 'default')
      await until('the channel', () => reader.ups === 1)
      const other = members.find(({ peer }) => peer !== memberOf(leaf))!
      const handshakes = (): number => other.network.counters().handshakesInbound
      const before = handshakes()
      for (const member of members) member.impairment = 'store-failing'
      await until('two searches', () => handshakes() >= before + 2)
      assert.deepEqual([reader.ups, leaf.network.status().member?.impairment], [1, 'store-failing'])
      other.impairment = 'cut-off'
      await reader.linksTo(other)
      const first = members.find((member) => member !== other)!
      first.impairment = undefined
      await reader.linksTo(first)
    })

    it('takes the member that has replaced another at its address while the leaf was off (L4)', async () => {
      const old = await fleet().member(await fleet().admin.add('old'))
      const machine = await fleet().listLeaf()
      await machine.roster.mergeRemovalReceipt(old.receipt!)
      await old.network.close()
      const listen = [addressWithoutPeerId(old.address)]
      const successor = await fleet().member(await fleet().admin.add('new'), { listen })
      const leaf = await fleet().leaf(machine)
      await until('the new member', () => memberOf(leaf) === successor.peer)
    })

    it('does not dial its own impaired member at the address of its ticket (L4)', async () => {
      const own = await fleet().member()
      const leaf = await fleet().leaf(await fleet().listLeaf(), [own.address])
      await until('the link', () => memberOf(leaf) === own.peer)
      own.impairment = 'store-failing'
      const other = await fleet().member(await own.machine.add('b'), { bootstrap: [own.address] })
      other.impairment = 'store-failing'
      const searches = (): number => other.network.counters().handshakesInbound
      await until('some searches', () => searches() >= 3)
      const [failed, before] = [leaf.network.counters().dialsFailed, searches()]
      await until('more searches', () => searches() >= before + 3)
      assert.equal(leaf.network.counters().dialsFailed, failed)
    })

    it('delivers a message that is larger than any of its connections can carry', async () => {
      const member = await fleet().member()
      const inbox = await Noted.start(member.network, 'photos')
      const line = createServer((near) => {
        const far = connect(Number(member.address.split('/')[4]), '127.0.0.1')
        for (const socket of [near, far]) socket.on('error', () => undefined)
        far.pipe(near).on('close', () => far.destroy())
        near.on('data', (data: Buffer) => {
          if (near.bytesRead < 500_000) far.write(data)
          else far.end()
        })
      })
      await once(line.listen(0, '127.0.0.1'), 'listening')
      const machine = await fleet().listLeaf({ photos: 'write' })
      machine.roster.removalReceiptOf = () => undefined
      const address = `/ip4/127.0.0.1/tcp/${(line.address() as AddressInfo).port}`
      const outbox = await Noted.start((await fleet().leaf(machine, [address])).network, 'photos')
      const photo = randomBytes(1_200_000)
      try {
        const hasArrived = (): boolean => inbox.messages.length > 0
        for (let ups = 0; !hasArrived(); ups++) {
          assert.ok(ups < 20, 'each link begins anew')
          await until('a new link', () => Math.min(inbox.ups, outbox.ups) > ups || hasArrived())
          // The receiver asks, as in a pull, so its offer of the kept part arrives first.
          inbox.transport.send(machine.peer, 'bulk', Buffer.from('ask'))
          await until('the request', () => outbox.messages.length > ups || hasArrived())
          outbox.transport.send(member.peer, 'bulk', photo)
        }
      } finally {
        line.close()
      }
      assert.ok(inbox.messages[0]!.equals(photo))
    })

    it('periodically switches to another upstream cluster member (L4)', async () => {
      await twoMembers()
      const leaf = await fleet().leaf(await fleet().listLeaf(), [], { tuning: { moveAfterMs: 50 } })
      const visited = new Set<string | undefined>([undefined])
      await until('both members', () => visited.add(memberOf(leaf)).size === 3)
    })

    it('and its upstream cluster member both detect a dead connection (L4)', async () => {
      const tuning = { pingAfterMs: 150 }
      const member = await fleet().member(undefined, { tuning })
      const proxy = await Proxy.start(member.address)
      try {
        const machine = await fleet().listLeaf()
        machine.roster.removalReceiptOf = () => undefined
        const leaf = await fleet().leaf(machine, [proxy.address], { tuning })
        await until('the link', () => memberOf(leaf) === member.peer)
        proxy.stop()
        await fails(leaf, /no answer in time/)
        await until('its end', () => member.network.connectedLeaves().length === 0)
      } finally {
        await proxy.close()
      }
    })
  })

  describe('of two processes with one peer id,', () => {
    for (const first of ['older', 'younger'] as const) {
      it(`the younger is stopped if it connects ${first === 'older' ? 'last' : 'first'} (L11)`, async () => {
        const member = await fleet().member()
        const machine = await fleet().listLeaf()
        const stopped: string[] = []
        const processOf = (name: string) => {
          const { network } = fleet().unstartedLeaf(machine)
          const duplicateIdentity = (): void => void stopped.push(name)
          const start = () => network.start({ report: () => text('{}'), duplicateIdentity })
          return { network, start }
        }
        // Network delay must not reverse the order of the two uptimes.
        const anHourAgo = mock.method(performance, 'now', () => -3_600_000)
        const older = processOf('older')
        anHourAgo.mock.restore()
        const younger = processOf('younger')
        const [incumbent, newcomer] = first === 'older' ? [older, younger] : [younger, older]
        await incumbent.start()
        await until('the link', () => incumbent.network.status().member !== undefined)
        await newcomer.start()
        await until('one to stop', () => stopped.length > 0)
        await until('the link of the other', () => older.network.status().member !== undefined)
        // The younger one is not closed. Had it dialled again, it would be expelled before this one.
        await processOf('youngest').start()
        await until('another to stop', () => stopped.length > 1)
        assert.deepEqual(
          [stopped, member.network.connectedLeaves().length],
          [['younger', 'youngest'], 1],
        )
      })
    }

    it('the younger is accepted as a restart if the older has a half-open connection (L11)', async () => {
      const member = await fleet().member()
      const proxy = await Proxy.start(member.address)
      try {
        const machine = await fleet().listLeaf()
        machine.roster.removalReceiptOf = () => undefined
        const crashed = await fleet().leaf(machine, [proxy.address])
        await until('the link', () => memberOf(crashed) === member.peer)
        proxy.stop()
        const { network } = fleet().unstartedLeaf(machine, [member.address])
        let isDuplicate = false
        await network.start({
          report: () => text('{}'),
          duplicateIdentity: () => (isDuplicate = true),
        })
        await until('the new link', () => network.status().member !== undefined)
        assert.equal(isDuplicate, false)
      } finally {
        await proxy.close()
      }
    })
  })

  describe('a misbehaving leaf node', () => {
    async function rogueWriter() {
      const member = await fleet().member()
      const [map, secret] = await Promise.all([
        Noted.start(member.network, 'm'),
        Noted.start(member.network, 'secret'),
      ])
      const machine = await fleet().listLeaf({ m: 'write' })
      const rogue = await fleet().rogue(machine, member)
      const channel = await rogue.open('m')
      await map.linksTo(rogue)
      return { member, map, secret, machine, rogue, channel }
    }

    it('cannot access a map without permission, or forge the author of a gossip message (N4)', async () => {
      const { member, map, secret, rogue, channel } = await rogueWriter()
      for (let other = channel + 1; other < 10; other++) {
        rogue.send({ kind: 'accept', channel: other })
        rogue.send({ kind: 'message', channel: other, bytes: text('let me in') })
      }
      const payload = { id: new Uint8Array(8), author: member.peer, bytes: text('forged') }
      map.verdict = 'reject'
      rogue.send({ kind: 'gossip', channel, ...payload })
      await until('the end of its channel', () => rogue.received.at(-1)?.kind === 'close')
      assert.deepEqual(map.gossip, [`${rogue.peer}: forged`])
      assert.deepEqual([secret.ups, member.main.ups], [0, 0])
      assert.deepEqual(
        rogue.received.map(({ kind }) => kind),
        ['status', 'offer', 'close'],
      )
    })

    const forbidden: Record<string, (channel: number) => ChannelMessage> = {
      'a channel offer, a message reserved for cluster members': () => ({
        kind: 'offer',
        channel: 9,
        role: 'member',
        map: 'secret',
      }),
      'a status message, which only cluster members may send': () => ({
        kind: 'status',
        channel: 0,
      }),
      'a membership roster that was not requested': () => ({
        kind: 'roster',
        channel: 0,
        bytes: text('{}'),
      }),
      'a message above the size limit of its map': (channel) => ({
        kind: 'message',
        channel,
        bytes: new Uint8Array(2 * MiB + 1),
      }),
    }
    for (const [name, messageOn] of Object.entries(forbidden)) {
      it(`is disconnected for sending ${name} (N4)`, async () => {
        const { member, map, rogue, channel } = await rogueWriter()
        rogue.send(messageOn(channel))
        await until('its end', () => member.network.connectedLeaves().length === 0)
        assert.deepEqual([member.network.counters().protocolViolations, map.messages], [1, []])
      })
    }

    it('is disconnected for sending an encrypted packet with an empty plaintext (N4)', async () => {
      const { member, rogue } = await rogueWriter()
      const { stream, handshake } = rogue.stream as unknown as {
        stream: { send(bytes: Uint8Array): void }
        handshake: { encrypt(bytes: Uint8Array): Uint8Array }
      }
      const tag = handshake.encrypt(new Uint8Array(0)).subarray()
      stream.send(Buffer.concat([Uint8Array.of(0, tag.length), tag]))
      await until('its end', () => member.network.connectedLeaves().length === 0)
      assert.match(JSON.stringify(member.log), /an empty packet/)
    })

    it('is throttled when flooding its upstream member, without delaying other leaf nodes (N4)', async () => {
      const { member, map, rogue, channel } = await rogueWriter()
      const other = await leafAt(member, { default: 'read' })
      const reader = await Noted.start(other.network, 'default')
      await reader.linksTo(member)
      const bytes = encodeChannelMessage({ kind: 'message', channel, bytes: text('x') })
      const frame = encodeFrame('control', true, bytes).subarray()
      const began = performance.now()
      rogue.stream.send(Buffer.concat(Array.from({ length: 100_000 }, () => frame)))
      await until('the flood', () => map.messages.length > 200)
      reader.transport.send(member.peer, 'control', text('question'))
      await until('the question', () => member.main.messages.length === 1)
      assert.ok(map.messages.length < 200 + 1.4 * (performance.now() - began))
    })

    it('cannot make a member buffer unlimited messages or gossip by not reading (N4)', async () => {
      const { map, rogue } = await rogueWriter()
      rogue.stream.pause()
      let taken = 0
      while (map.transport.send(rogue.peer, 'bulk', new Uint8Array(MiB / 4))) taken++
      assert.ok(taken <= 9, `${taken} messages wait`)
      for (let i = 0; i < 100; i++) map.transport.publish(new Uint8Array(60_000))
      rogue.stream.resume()
      await until('the report', () => map.skipped.includes(rogue.peer))
      assert.ok(rogue.received.filter(({ kind }) => kind === 'gossip').length < 20)
    })

    it('that sends fuzzed frames breaks nothing but its own connection (N4)', async () => {
      const { member, map, secret, machine, rogue: first } = await rogueWriter()
      first.link.end('a second live process would be a duplicate')
      const random = new Seeded(1, 'leaf frames')
      const bytes = text('payload')
      const messages: ChannelMessage[] = [
        { kind: 'message', channel: 1, bytes },
        { kind: 'gossip', channel: 1, id: new Uint8Array(8), author: member.peer, bytes },
        { kind: 'close', channel: 1 },
      ]
      const frames = messages.map((one) =>
        encodeFrame('bulk', true, encodeChannelMessage(one)).subarray(),
      )
      for (let round = 0; round < 12; round++) {
        const rogue = await fleet().rogue(machine, member)
        await rogue.open('m')
        for (let i = 0; i < 5; i++) {
          rogue.stream.send(mutateBytes(random.pick(frames), random.pick(frames), random))
        }
        await rogue.stream.close().catch(() => undefined)
        await until('its end', () => member.network.connectedLeaves().length === 0)
      }
      assert.ok(member.network.counters().protocolViolations > 0)
      assert.ok(map.gossip.every((one) => one.startsWith(machine.peer)))
      assert.deepEqual([secret.ups, member.log.filter(({ level }) => level === 'error')], [0, []])
      await fleet().rogue(machine, member)
    })
  })
})
