/** Which daemons are in the fleet, and which are missing, as real daemons report it. */
import assert from 'node:assert/strict'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import type { Member } from '../../../src/api/membership.ts'
import { InProcessHome } from '../../harness/in-process.ts'
import { bytes, linked, until, useFleet, WAIT_MS } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { deadAddress } from '../../harness/free-port.ts'

const DAY_MS = 24 * 3600 * 1000

describe('member tracking', () => {
  const fleet = useFleet()
  let home: InProcessHome

  beforeEach(() => {
    home = new InProcessHome()
  })
  afterEach(() => home.close())

  const run = async (at: TestDaemon, ...args: string[]): Promise<string> =>
    (await home.hearsay('--socket', at.socket, ...args)).out

  /** Waits until `at` reports that about the daemon with this peer id. */
  const seen = (at: TestDaemon, peer: string, what: Partial<Member>): Promise<Member> =>
    until(`${at.name} to see ${JSON.stringify(what)}`, async () => {
      const members = await at.client.members()
      const found = members.find((member) => member.peer === peer)
      return Object.entries(what).every(([key, value]) => found?.[key as keyof Member] === value)
        ? found
        : undefined
    })

  it('reports an absent member with last-seen time and lag, across restarts, until it returns or is forgotten', async () => {
    const [a, b, c] = (await fleet().startMany(3)) as [TestDaemon, TestDaemon, TestDaemon]
    await a.client.put(bytes('k'), bytes('v'))
    const writtenAt = Date.now()
    await until('a to have compared with c', async () => {
      const { at, agreed } = (await a.peer(c))?.lastDigest ?? { at: 0, agreed: false }
      return agreed && at > writtenAt
    })
    await seen(a, c.peerId, { state: 'linked', behind: 0 })
    assert.match(await run(a, 'members'), /^3 daemons, none is missing$/m)
    await c.stop()
    for (let i = 0; i < 5; i++) await b.client.put(bytes(`k${i}`), bytes('v'))
    const away = await seen(a, c.peerId, { state: 'away', behind: 5, name: 'c' })
    assert.ok(Math.abs(Date.now() - (away.lastSeen ?? 0)) < 60_000)
    assert.match(await run(a, 'members'), /^c +away for \S+ +5 +\d\S* +\/ip4/m)
    const status = await run(a, 'status')
    assert.doesNotMatch(status, /All is well/)
    assert.match(status, /c has been away for/)
    assert.match(await run(a, 'metrics'), /^hearsay_members_missing 1$/m)
    assert.match(await run(a, 'top', '--once', '--interval', '100ms'), /c has been away/)
    assert.match(await run(a, 'doctor'), /^(note|!! ) +members +c has been away for/m)

    // A name can be used wherever a peer id can.
    assert.match(await run(a, 'repair', 'b'), /^b: (equal|repaired)/)
    assert.match(await run(a, 'converged'), /^not checked: not connected: c$/m)
    assert.match(await run(a, 'repair', 'c'), /^$/)

    await a.restart()
    await seen(a, c.peerId, { state: 'away', name: 'c', lastSeen: away.lastSeen! })

    // Nobody is forgotten because this machine was off for a long time.
    await a.stop()
    for (const name of ['peers.json', 'members.json']) {
      const file = path.join(a.data, name)
      const earlier = (_: string, at: string): string => `"lastSeen":${Number(at) - 20 * DAY_MS}`
      writeFileSync(file, readFileSync(file, 'utf8').replaceAll(/"lastSeen":(\d+)/g, earlier))
    }
    await a.start()
    await seen(a, c.peerId, { state: 'away', name: 'c', lastSeen: away.lastSeen! - 20 * DAY_MS })

    await c.start()
    await seen(a, c.peerId, { state: 'linked', behind: 0 })
    await until('a to be content', async () => /All is well/.test(await run(a, 'status')))
    await c.stop()
    await seen(a, c.peerId, { state: 'away' })
    assert.match(await run(a, 'remove', '--local', 'c'), /^forgot c/)
    // c is listed again for as long as b's advertisement of their link is stale.
    await until('a to list two daemons', async () =>
      /^2 daemons, none is missing$/m.test(await run(a, 'members')),
    )
  })

  it('reports the last contact with a failed member as its last-seen time, not the time of detection', async () => {
    const [a, b] = (await fleet().startMany(2, { connections: { pingAfter: '3s' } })) as [
      TestDaemon,
      TestDaemon,
    ]
    await seen(a, b.peerId, { state: 'linked', behind: 0 })
    b.pause()
    const pausedAt = Date.now()
    const away = await until(
      'a to miss b',
      async () => (await a.client.members()).find(({ state }) => state === 'away'),
      { waitMs: 4 * WAIT_MS },
    )
    const noticedAt = Date.now()
    // It is noticed after two intervals of `pingAfter`.
    assert.ok((away.lastSeen ?? 0) - pausedAt < (noticedAt - pausedAt) / 2)
    b.resume()
    await seen(a, b.peerId, { state: 'linked' })
  })

  it('reports a member as replaced when its name returns with a new identity', async () => {
    const [a, b] = (await fleet().startMany(2)) as [TestDaemon, TestDaemon]
    const before = b.peerId
    await seen(a, before, { state: 'linked' })
    await b.stop()
    await seen(a, before, { state: 'away' })
    rmSync(b.data, { recursive: true })
    await b.start()
    await seen(a, before, { state: 'replaced', replacedBy: b.peerId })
    assert.deepEqual((await a.client.status()).members, { known: 2, missing: 0, named: [] })
    assert.match(await run(a, 'members'), /^b …\S+ +replaced by b …/m)
    assert.match(await run(a, 'remove', '--local', '--away', '0s'), /^forgot b …/)
    assert.match(await run(a, 'members'), /^2 daemons, none is missing/m)
  })

  it('reports an unreached bootstrap address, but not the address of a failed `connect`', async () => {
    const b = await fleet().start()
    await b.stop()
    const a = await fleet().start({ settings: { bootstrap: [b.bootstrap] } })
    await assert.rejects(a.client.connect(await deadAddress()), { code: 'CONNECT_FAILED' })
    const missing = await until('the missing one', async () => {
      const { named } = (await a.client.status()).members
      return named.length > 0 && named
    })
    assert.deepEqual(
      missing.map(({ state, addresses }) => [state, addresses]),
      [['unreached', [b.bootstrap]]],
    )
  })

  it('keeps dialling the bootstrap address of a forgotten member, and `forget` warns about it', async () => {
    const b = await fleet().start()
    const a = await fleet().start({ settings: { bootstrap: [b.address] } })
    await seen(a, b.peerId, { state: 'linked', name: b.name })
    await b.stop()
    await seen(a, b.peerId, { state: 'away' })
    const said = await home.hearsay('--socket', a.socket, 'remove', '--local', b.name)
    assert.match(said.out, new RegExp(`^forgot ${b.name}$`, 'm'))
    assert.match(said.err, /^hearsay: \/ip4\S+ is in the setting bootstrap/m)
    await until('its address to be missing', async () =>
      (await a.client.members()).some(({ state }) => state === 'unreached'),
    )
    for (const file of ['peers.json', 'members.json']) rmSync(path.join(b.data, file))
    await b.start()
    await linked([a, b])
    assert.match(await run(a, 'members'), /^2 daemons, none is missing$/m)
  })

  for (const withId of [false, true]) {
    const form = withId ? 'with' : 'without'
    it(`reports a network key mismatch instead of suggesting a new cluster (bootstrap address ${form} a peer id)`, async () => {
      const [ours, theirs] = [fleet().networkKey('ours'), fleet().networkKey('theirs')]
      const a = await fleet().start({ settings: { networkKey: ours.file } })
      const address = withId ? a.bootstrap : a.address
      const settings = { networkKey: theirs.file, bootstrap: [address] }
      const newcomer = await fleet().start({ name: 'newcomer', settings })
      const refused = await until('the refusal', async () =>
        (await newcomer.client.members()).find(({ state }) => state === 'refused'),
      )
      assert.equal(refused.cause, 'network-key')
      assert.deepEqual(refused.addresses, [address])
      for (const command of ['status', 'doctor']) {
        const text = await run(newcomer, command)
        assert.match(text, /another network key/)
        assert.doesNotMatch(text, /--first|alone/)
      }
      // With the right secret it is accepted, and the warning is gone.
      await newcomer.stop()
      rmSync(newcomer.data, { recursive: true })
      await newcomer.start({ networkKey: ours.file })
      await linked([a, newcomer])
      await until('no complaint', async () => /All is well/.test(await run(newcomer, 'doctor')))
    })
  }
})
