/** Devices from their first boot to their replacement, and commands for many of them at once. */
import assert from 'node:assert/strict'
import { copyFileSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { tcp } from '@libp2p/tcp'
import { createLibp2p } from 'libp2p'
import { pino } from 'pino'
import { formatNetworkKey, newNetworkKey } from '../../../src/config/key-file.ts'
import { defaultConfig } from '../../../src/index.ts'
import type { Daemon, DaemonConfig } from '../../../src/index.ts'
import { createJoinEncrypter, requestJoin } from '../../../src/roster/protocol/join-protocol.ts'
import { bytes, freePort } from '../../harness/daemons.ts'
import { EmbeddedCluster } from '../../harness/embedded.ts'
import { printed, typingAt } from '../../harness/typing.ts'
import type { Typing } from '../../harness/typing.ts'
import { until } from '../../harness/waits.ts'
import { Machine } from '../../unit/roster/machines.ts'

describe('leaf nodes:', () => {
  const daemons = new EmbeddedCluster()
  const connections = { ...defaultConfig('').connections, dialBackoffMax: 1_000 }
  let warnings: string[]
  const log = pino({ level: 'warn' }, { write: (line) => warnings.push(line) })
  let port: number
  let hub: Daemon
  let hearsay: Typing

  async function startHub(directory = 'hub'): Promise<void> {
    const socket = { ...defaultConfig('').socket, path: daemons.path('socket') }
    const [networkKey, listen] = [daemons.path('fleet.key'), [`127.0.0.1:${port}`]]
    hub = await daemons.start(directory, { networkKey, listen, socket, drainTimeout: 0 })
  }
  const device = (name: string, settings: Partial<DaemonConfig>, signal?: AbortSignal) =>
    daemons.start(
      name,
      { connections, drainTimeout: 0, ...settings },
      { log, ...(signal && { signal }) },
    )
  const ticket = async (words: string): Promise<string> =>
    (JSON.parse(printed(await hearsay(`fleet invite ${words} --json`))) as { ticket: string })
      .ticket
  const roster = () => hub.membership.roster!.view()!
  const usesLeft = () => roster().invited.map((one) => one.usesLeft)
  const waits = (reason: string) =>
    until('the device to wait', () =>
      new RegExp(`waiting to join.*${reason}`).test(warnings.join()),
    )
  const copy = (to: string, ...files: string[]): void => {
    mkdirSync(daemons.path(to), { mode: 0o700 })
    for (const file of files) copyFileSync(daemons.path('hub', file), daemons.path(to, file))
  }

  beforeEach(async () => {
    warnings = []
    port = await freePort()
    writeFileSync(daemons.path('fleet.key'), formatNetworkKey(newNetworkKey()), { mode: 0o600 })
    await startHub()
    await until('the hub to be complete', () => hub.completeness().state !== 'syncing')
    hearsay = typingAt(daemons.path('socket'))
    await hub.membership.roster!.init()
  })
  afterEach(() => daemons.end())

  it('with joinWait, a leaf retries joining until it is stopped or its join ticket is rejected', async () => {
    const settings = { join: await ticket('pump --leaf'), joinWait: true }
    await hub.stop()
    const stopping = new AbortController()
    const stopped = assert.rejects(device('pump', settings, stopping.signal), { code: 'STOPPING' })
    await waits('nothing listens')
    stopping.abort()
    await stopped

    warnings = []
    const joining = device('pump', settings)
    await waits('nothing listens')
    await startHub()
    assert.equal((await (await joining).status()).name, 'pump')
    await assert.rejects(device('other', settings), /used already/)
  })

  it('a leaf retries joining while the inviting member lacks the admin signing key', async () => {
    const join = await ticket('pump --leaf')
    copy('safe', 'admin.key')
    rmSync(daemons.path('hub', 'admin.key'))
    const joining = device('pump', { join, joinWait: true })
    await waits('admin key')
    copyFileSync(daemons.path('safe', 'admin.key'), daemons.path('hub', 'admin.key'))
    await joining
  })

  it('a multi-use join ticket keeps its remaining uses after the issuing server is replaced (F6)', async () => {
    const join = await ticket('pump --leaf --uses 2')
    await device('first', { join })
    copy('successor', 'admin.key', 'roster.json')
    const old = hub.peerId
    await hub.stop()
    await startHub('successor')
    const joining = device('second', { join, joinWait: true })
    await waits('does not know it')
    assert.deepEqual(usesLeft(), [1])
    await hub.membership.roster!.init()
    await joining
    printed(await hearsay(`remove --revoke ${old}`))
    await assert.rejects(device('third', { join }), /used already, 2 times/)
  })

  it("with --keep-tickets, a replacement server accepts the removed server's join tickets (F6)", async () => {
    copy('successor', 'admin.key', 'roster.json')
    const join = await ticket('pump --leaf --uses 3')
    await device('first', { join })
    const old = hub.peerId
    await hub.stop()
    await startHub('successor')
    await hub.membership.roster!.init()
    await until('the device to bring its records', () => usesLeft()[0] === 2)
    const removed = await hearsay(`remove --revoke ${old}`)
    assert.match(removed.err, /nobody redeems 1 ticket of hub now.* --keep-tickets/)
    assert.deepEqual(usesLeft(), [])
    await assert.rejects(device('second', { join }), { code: 'TICKET_REFUSED' })
    const kept = printed(await hearsay(`remove --revoke --keep-tickets ${old}`))
    assert.match(kept, /this daemon now redeems 1 ticket of hub/)
    await device('second', { join })
    assert.deepEqual(usesLeft(), [1])
  })

  it('a reflashed leaf regains its name and map, and the shared multi-use join ticket stays valid', async () => {
    const batch = await ticket('pump --leaf --own-map --size 128KiB --uses 3')
    const before = await device('pump', { join: batch })
    const { name } = await before.status()
    const own = async (leaf: Daemon) => {
      await until('the own map', () => leaf.maps.names().includes(name))
      return leaf.map('own')
    }
    await (await own(before)).put(bytes('old'), bytes('1'))
    await until('the hub to have the reading', () => hub.map(name).get(bytes('old')) !== undefined)
    await before.stop()
    rmSync(daemons.path('pump'), { recursive: true })

    assert.match((await hearsay(`remove --keep-tickets ${name}`)).err, /only with --revoke/)
    printed(await hearsay(`remove --revoke --keep-tickets ${name}`))
    const after = await own(
      await device('pump', { join: await ticket(`${name} --leaf --own-map`) }),
    )
    await until('the old reading', () => after.get(bytes('old')) !== undefined)
    await after.put(bytes('new'), bytes('2'))
    await until('the new reading', () => hub.map(name).get(bytes('new')) !== undefined)
    assert.deepEqual(roster().maps, [{ name, bytesMax: 128 * 1024 }])
    await device('another', { join: batch })
  })

  it('a wildcard pattern resizes or exports all matching maps at once', async () => {
    for (const words of ['pump-1 --size 1MiB', 'pump-2 --size 8MiB', 'shop --size 1MiB']) {
      printed(await hearsay(`map create ${words}`))
      await hub.map(words.split(' ')[0]!).put(bytes('ä'), bytes(words))
    }
    assert.equal(
      printed(await hearsay('map create pump-* --size 4MiB')),
      'raised 1 map to 4MiB; 1 had at least that already\n',
    )
    assert.deepEqual(
      roster().maps!.map(({ bytesMax }) => bytesMax / 2 ** 20),
      [4, 8, 1],
    )
    const exported = printed(await hearsay('--map pump-* export'))
    assert.match(
      exported,
      /^\{"map":"pump-1","key":"ä",.*1MiB.*\n\{"map":"pump-2","key":"ä",.*8MiB.*\n$/,
    )
    assert.equal(printed(await hearsay('--map pump-* export --prefix b')), '')
    writeFileSync(daemons.path('export.ndjson'), exported)
    for (const [line, why] of [
      [`import ${daemons.path('export.ndjson')}`, /"map"/],
      ['map create pump-*', /give their size/],
      ['map create p*p* --size 4MiB', /is no pattern/],
      ['map create none-* --size 4MiB', /no named map matches/],
      ['--map none-* export', /no map here matches/],
    ] as const) {
      const { code, err } = await hearsay(line)
      assert.match(err, why, line)
      assert.notEqual(code, 0, line)
    }
  })

  it('a leaf can store about as many sensor readings as "fleet invite" estimates for the size of its map', async () => {
    const { out, err } = await hearsay('fleet invite pump --leaf --own-map --size 64KiB')
    const promised = Number(/64KiB holds about (\d+) small readings/.exec(err)?.[1])
    assert.match(err, /about \d\d journal entries/)
    const pump = await device('pump', { join: out.replace('hearsayd --join ', '') })
    await until('the own map', () => pump.maps.names().includes('pump'))
    const put = (second: number) =>
      pump.map('own').put(bytes(`readings/${1_800_000_000 + second}`), bytes('1021.575'), {
        expiresAt: Date.now() + 7 * 24 * 3_600_000,
        fixed: true,
      })
    const fill = (from: number, length: number) =>
      Promise.all(Array.from({ length }, (_, at) => put(from + at)))
    await fill(0, promised)
    await assert.rejects(fill(promised, promised / 5), { code: 'MEMORY_FULL' })
  })
})

describe('a node that joins with a ticket', () => {
  it('aborts unless the signed member list includes the node and authorizes the inviting server (F6)', async () => {
    const hub = await Machine.found()
    const id = await hub.ticket('pump', { uses: 9 })
    const secret = hub.state.secrets.get(id)!
    const { roster } = hub
    const key = await generateKeyPair('Ed25519')
    const joinAt = async ({ identity }: Machine) => {
      const inviter = {
        secretOf: () => secret,
        redeem: () => Promise.resolve({ keyFile: '', roster }),
      }
      const node = await createLibp2p({
        privateKey: identity,
        addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
        transports: [tcp()],
        connectionEncrypters: [(components) => createJoinEncrypter(inviter, components)],
      })
      const addresses = node.getMultiaddrs().map((one) => String(one).replace(/\/p2p\/.*/, ''))
      const ticket = { id, secret, cluster: '', admin: roster.label, peer: hub.peer, addresses }
      try {
        return await requestJoin(ticket, key)
      } finally {
        await node.stop()
      }
    }
    const refusal = { code: 'TICKET_REFUSED' }
    const ofTheBatch = await hub.redeem(id, await hub.outsider())
    await assert.rejects(joinAt(hub), refusal)
    const peer = peerIdFromPrivateKey(key).toString()
    await roster.append(hub.admin, { type: 'member', peer, name: 'device', ticket: id })
    await assert.rejects(joinAt(ofTheBatch), refusal)
    await assert.rejects(joinAt(await hub.outsider()), refusal)
    assert.equal((await joinAt(hub)).redeemer, hub.peer)
  })
})
