/** The rules of docs/internals/admin-key.md, between rosters in memory. */
import assert from 'node:assert/strict'
import { generateKeyPair } from '@libp2p/crypto/keys'
import type { PrivateKey } from '@libp2p/interface'
import { pino } from 'pino'
import type { KeyChangeRequest } from '../../../src/api/requests.ts'
import { exchangeRoster } from '../../../src/roster/protocol/exchange.ts'
import { withNewFacts } from '../../../src/roster/files/first-seen.ts'
import { keysViewOf } from '../../../src/roster/admin/key-views.ts'
import { certify, Lineage } from '../../../src/roster/records/lineage.ts'
import { statementsToGrantAccess } from '../../../src/roster/records/map-changes.ts'
import type { Statement } from '../../../src/roster/records/records.ts'
import { decideLostChanges, lostChangeViews } from '../../../src/roster/admin/review.ts'
import { formatRosterCopy, parseRosterCopy } from '../../../src/roster/files/files.ts'
import { Refusals } from '../../../src/roster/admin/refusals.ts'
import { takeOverWithLaterKey } from '../../../src/roster/admin/take-over.ts'
import { Roster } from '../../../src/roster/records/roster.ts'
import { hashOf, keyToText, sign } from '../../../src/roster/records/signed.ts'
import type { Signed } from '../../../src/roster/records/signed.ts'
import {
  planSuccessor,
  signSuccessor,
  stateAfterSigning,
} from '../../../src/roster/admin/successor.ts'
import { redeemableTickets, takeOverJoinTickets } from '../../../src/roster/tickets/tickets.ts'
import { Seeded } from '../../harness/seeded.ts'
import { Machine, MemoryChannel } from './machines.ts'
import { openChanges, subjectOf } from '../../../src/roster/records/lost-changes.ts'

const LEAF = { leaf: true, ownMap: true }
const createMap = () => Promise.resolve()
const newKey = () => generateKeyPair('Ed25519')

function channels(breaksAfter = Infinity): [MemoryChannel, MemoryChannel] {
  const [ofA, ofB] = [new MemoryChannel(), new MemoryChannel()]
  return [
    Object.assign(ofA, { other: ofB, breaksAfter }),
    Object.assign(ofB, { other: ofA, breaksAfter }),
  ]
}

/** A handshake. Resolves to what each side has learnt. */
function connect(a: Machine, b: Machine, breaksAfter = Infinity) {
  const [ofA, ofB] = channels(breaksAfter)
  return Promise.all([
    a.exchanger.exchange(a.roster, b.peer, ofA, 'no receipts'),
    b.exchanger.exchange(b.roster, a.peer, ofB, 'no receipts'),
  ])
}

/** Returns the label of the new key. */
async function rotate(
  on: Machine,
  request: KeyChangeRequest & { by?: PrivateKey } = {},
  now = 0,
): Promise<string> {
  const self = { peer: on.peer, name: on.roster.nameOf(on.peer) ?? 'new' }
  const plan = planSuccessor(
    on.state,
    self,
    { ...request, ...(request.by && { recoveryKey: '' }) },
    now,
  )
  const key = await newKey()
  const endorser = { key: request.by ?? on.admin, base: on.roster }
  const roster = await signSuccessor(on.roster, plan, endorser, key, now)
  on.state = stateAfterSigning(on.state, roster)
  on.admin = key
  return roster.label
}

/** A planned change as 0.7.0 signs it: without its signer, the ids of grants, and most tombstones. */
async function rotateAsOlder(on: Machine): Promise<void> {
  const { roster: before, admin } = on
  const statements: Statement[] = [
    ...before.members().map((one) => ({ type: 'member' as const, ...one })),
    ...before.maps.statements(),
  ]
  on.admin = await newKey()
  const next = { admin: on.admin, statements: statements.length }
  const { endorsements } = await before.lineage.endorse(admin, next, before.certificate, undefined)
  on.state.roster = new Roster(on.admin.publicKey)
  for (const endorsement of endorsements)
    await on.roster.append(on.admin, { type: 'endorsement', endorsement })
  for (const statement of statements) await on.roster.append(on.admin, statement)
}

const textsOf = ({ state }: Machine): string[] => lostChangeViews(state).map(({ text }) => text)

async function makeRecoveryKey({ roster, admin }: Machine): Promise<PrivateKey> {
  const key = await newKey()
  await roster.append(admin, {
    type: 'recovery',
    certificate: await certify(admin, keyToText(key.publicKey)),
  })
  return key
}

/** A machine with the admin key and a copy of the roster, on which it lists itself. */
async function thiefOf(
  victim: Machine,
  isKept: (record: Signed) => boolean = () => true,
): Promise<Machine> {
  const thief = await victim.outsider()
  const records = victim.roster
    .recordsMissingFrom([])
    .map(({ signed }) => signed)
    .filter(isKept)
  thief.state.roster = new Roster(victim.roster.admin, { records, receipts: [] })
  await thief.roster.append(thief.admin, { type: 'member', peer: thief.peer, name: 'thief' })
  return thief
}

const withoutRecoveryKey = ({ body }: Signed): boolean => !body.includes('"recovery"')
const save = (one: Machine, now: number): void =>
  void (one.state.firstSeen = withNewFacts(one.state.firstSeen, one.roster, now))

describe('a change of the admin key', () => {
  let hub: Machine
  let second: Machine
  let pump: Machine
  beforeEach(async () => {
    hub = await Machine.found()
    second = await hub.add('second')
    pump = await hub.add('pump', LEAF)
    await connect(hub, second)
  })

  it('makes a long-offline leaf report no loss for a device and a grant that were withdrawn over 1,000 withdrawals ago (A9)', async () => {
    const { roster, admin } = hub
    const grant = { pattern: 'pump', map: 'default', access: 'read' } as const
    await roster.append(admin, ...(statementsToGrantAccess(roster, grant) as [Statement]))
    const spare = await hub.add('spare', LEAF)
    await hub.remove(pump)
    await roster.append(
      admin,
      ...(statementsToGrantAccess(roster, { ...grant, undo: true }) as [Statement]),
    )
    for (let count = 0; count < 1_000; count++) {
      await roster.append(admin, { type: 'remove', peer: `device ${count}`, name: 'gone', at: 0 })
      await roster.append(admin, { type: 'ungrant', grant: hashOf(String(count)) })
    }
    await rotate(hub)
    const label = await rotate(hub)
    await connect(spare, hub)
    assert.deepEqual([spare.roster.label, textsOf(spare)], [label, []])
  })

  it('is adopted by a leaf that has missed two changes and the recovery key (A3)', async () => {
    await rotate(hub)
    const by = await makeRecoveryKey(hub)
    await rotate(hub)
    const label = await rotate(hub, { by })
    await connect(hub, pump)
    assert.deepEqual([pump.roster.label, pump.roster.recoveryKey], [label, keyToText(by.publicKey)])
    assert.deepEqual([...pump.roster.maps.accessOf(pump.peer)], [['pump', 'write']])
    assert.equal(pump.roster.maps.leaf(pump.peer)!.joined, true)
    assert.equal(pump.state.losses, undefined)
  })

  it('reaches a member through a leaf that has adopted the new key', async () => {
    const label = await rotate(hub)
    await connect(hub, pump)
    await connect(pump, second)
    assert.equal(second.roster.label, label)
  })

  it('voids the records and the successors of the old key (A5, A7)', async () => {
    const thief = await thiefOf(hub)
    const label = await rotate(hub)
    await thief.remove(pump)
    await connect(thief, second)
    const [ofHub] = await connect(hub, second)
    assert.deepEqual([ofHub.wasRemoved, second.names()], [false, ['first', 'second']])
    for (let times = 0; times < 3; times++) await rotate(thief)
    await connect(thief, second)
    assert.deepEqual([second.roster.label, second.admits(thief)], [label, false])
  })

  for (const isOlder of [false, true]) {
    it(`is refused if a removed member${isOlder ? ' of 0.7.0' : ''} has signed it, unless it is a recovery (A16)`, async () => {
      const by = await makeRecoveryKey(hub)
      for (const one of [second, pump]) await connect(hub, one)
      const { label } = hub.roster
      await second.remove(hub)
      const successor = await second.add('successor')
      await connect(second, pump)
      await (isOlder ? rotateAsOlder(hub) : rotate(hub))
      for (const one of [second, pump]) await connect(hub, one)
      assert.deepEqual([second.roster.label, pump.roster.label], [label, label])
      assert.equal(second.exchanger.laterKey?.removedSigner, hub.peer)
      const [ofSuccessor] = await connect(successor, hub)
      assert.equal(ofSuccessor.wasRemoved, false)
      hub.state.wasRemoved = true
      await assert.rejects(rotate(hub), { code: 'NOT_A_MEMBER' })
      const recovered = await rotate(hub, { by })
      await connect(hub, second)
      assert.equal(second.roster.label, recovered)
      assert.deepEqual(textsOf(hub), ['the removal of first', 'the member successor'])
    })
  }

  it('lets no member dismiss its own removal, unless it is the only member or the change was a recovery (A16)', async () => {
    const by = await makeRecoveryKey(hub)
    for (const one of [second, pump]) await connect(hub, one)
    await second.remove(hub)
    await connect(second, pump)
    await rotate(hub)
    await connect(hub, pump)
    const dismissOn = ({ state, peer, admin: key }: Machine): Promise<void> => {
      const dismiss = lostChangeViews(state).map(({ id }) => id)
      return decideLostChanges(state, { peer, key, createMap }, { dismiss }, 0)
    }
    await assert.rejects(dismissOn(hub), /removal of first is that of this daemon/)
    assert.deepEqual(textsOf(hub), ['the removal of first'])
    await rotate(hub, { by })
    await dismissOn(hub)
    assert.deepEqual(textsOf(hub), [])

    const sole = await Machine.found()
    const lie = { kind: 'removal', peer: sole.peer, name: 'first', from: hub.roster.label } as const
    sole.state.lostChanges = [lie]
    await dismissOn(sole)
    assert.deepEqual(textsOf(sole), [])
  })

  it('does not count as the removal of a member that the signer has never heard of (A13)', async () => {
    const late = await hub.add('late')
    await rotate(second)
    const [ofLate] = await connect(late, second)
    assert.deepEqual([ofLate.wasRemoved, late.exchanger.laterKey?.shownBy], [false, second.peer])
    assert.deepEqual(textsOf(second), ['the member late'])
  })

  it('does not erase a revocation that a leaf knows, even if the successor lists only a user of the ticket (A12)', async () => {
    const by = await makeRecoveryKey(hub)
    const ticket = await hub.ticket('batch', { uses: 3 })
    await hub.redeem(ticket, await hub.outsider())
    const restored = await thiefOf(hub)
    await connect(hub, second)
    await hub.roster.append(hub.admin, { type: 'revoke', ticket })
    await connect(hub, pump)
    // This successor lists the first user, and has neither the invitation nor the revocation.
    await rotate(second, {}, Number.MAX_SAFE_INTEGER)
    await connect(second, pump)
    assert.deepEqual([pump.roster.label, textsOf(second)], [second.roster.label, []])
    await restored.redeem(ticket, await hub.outsider())
    await rotate(restored, { by })
    await connect(restored, pump)
    assert.match(
      textsOf(restored).join(),
      /^the removal of batch-\w+, which has joined with a revoked ticket$/,
    )
  })

  it('signed by 0.7.0 causes a report for a lost undoing of a grant, but none for a grant that the signer has undone (A12)', async () => {
    const grant = (pattern: string) => ({ pattern, map: 'default', access: 'read' }) as const
    const undo = (on: Machine, pattern: string) =>
      on.roster.append(
        on.admin,
        statementsToGrantAccess(on.roster, { ...grant(pattern), undo: true })[0]!,
      )
    for (const pattern of ['a', 'b'])
      await hub.roster.append(hub.admin, { type: 'grant', ...grant(pattern) })
    await connect(hub, second)
    await undo(second, 'a')
    await undo(hub, 'b')
    await rotateAsOlder(hub)
    await connect(hub, second)
    assert.deepEqual(textsOf(hub), ['the undoing of the grant "a may read default"'])
  })

  it('lets one leaf report hundreds of lost removals in batches, none of which is signed without a review (A8)', async () => {
    const peers = Array.from({ length: 300 }, (_, index) => ({
      peer: `p${index}`,
      name: `n${index}`,
    }))
    for (const one of peers) await hub.roster.append(hub.admin, { type: 'leaf', ...one })
    await connect(hub, second)
    for (const one of peers)
      await second.roster.append(second.admin, { type: 'remove', ...one, at: 0 })
    await connect(second, pump)
    await rotate(hub)
    const reviewer = { peer: hub.peer, key: hub.admin, createMap }
    const shares: number[] = []
    while (shares.at(-1) !== 0) {
      const before = hub.roster.maps.leafCount
      for (const _ of [1, 2]) await connect(hub, pump)
      assert.equal(hub.roster.maps.leafCount, before)
      const accept = lostChangeViews(hub.state).map(({ id }) => id)
      shares.push(accept.length)
      await decideLostChanges(hub.state, reviewer, { accept }, 0)
    }
    assert.deepEqual([shares, hub.roster.maps.leafCount], [[64, 64, 64, 64, 44, 0], 1])
  })

  it('leaves no false lost change on a hub that takes over with the new key and an older backup (A13)', async () => {
    const ticket = await hub.ticket('batch', { ...LEAF, uses: 5 })
    await hub.redeem(ticket, await hub.outsider())
    await hub.roster.append(hub.admin, {
      type: 'grant',
      pattern: '*',
      map: 'default',
      access: 'read',
    })
    const backup = parseRosterCopy(formatRosterCopy(hub.state))
    await hub.roster.append(hub.admin, { type: 'revoke', ticket })
    await rotate(hub)
    await connect(hub, pump)
    const next = await hub.outsider()
    const handover = { old: { peer: hub.peer, name: 'first' }, self: next.peer, now: 0 }
    next.state = await takeOverWithLaterKey(backup, hub.admin, hub.roster.lineage, handover)
    assert.deepEqual(textsOf(next), ['the grant "* may read default"'])
    await connect(next, pump)
    assert.deepEqual([textsOf(next), textsOf(pump), next.roster.maps.grants().length], [[], [], 1])
  })

  it('lets the operator admit a refused peer that has shown no record, by its id on the list of refusals (A13)', async () => {
    const late = await second.add('late', LEAF)
    await rotate(hub)
    const refusals = new Refusals(pino({ level: 'silent' }))
    for (let count = 0; count < 100; count++)
      refusals.note(hub.roster, { kind: 'peer', id: `p${count}` })
    refusals.note(hub.roster, { kind: 'peer', id: late.peer })
    assert.equal(refusals.list(hub.roster).length, 16)
    const admin = { peer: hub.peer, key: hub.admin, createMap }
    const admit = (refused: string) =>
      refusals.admit(hub.state, admin, { name: 'late', ...LEAF, refused })
    await assert.rejects(admit('p0'), { code: 'BAD_ARGUMENT' })
    await admit(late.peer)
    await connect(hub, late)
    assert.deepEqual([late.roster.label, textsOf(hub)], [hub.roster.label, []])
  })

  it('makes a daemon ignore a claim of its removal from a member that keeps the old key (A7)', async () => {
    await rotate(hub)
    await second.remove(hub)
    const [ofHub, ofSecond] = channels()
    const send = ofSecond.send.bind(ofSecond)
    ofSecond.send = (message) => send({ ...message, origin: 'unrelated' })
    const [{ standing, wasRemoved }] = await Promise.all([
      hub.exchanger.exchange(hub.roster, second.peer, ofHub, 'no receipts'),
      exchangeRoster(second.roster, hub.peer, ofSecond, 'no receipts'),
    ])
    assert.deepEqual([standing, wasRemoved, ofHub.sent.length], ['removed', false, 1])
  })

  it('by the recovery key voids the successors of a thief, however many (A3, A4, A10)', async () => {
    const by = await makeRecoveryKey(hub)
    save(hub, 10)
    const thief = await thiefOf(hub)
    await thief.roster.append(thief.admin, {
      type: 'grant',
      pattern: '*',
      map: 'default',
      access: 'read',
    })
    for (let times = 0; times < 63; times++) await rotate(thief)
    await assert.rejects(rotate(thief), { code: 'ROSTER_FULL' })
    for (const one of [hub, pump]) await connect(thief, one)
    assert.deepEqual([hub.admits(thief), pump.admits(thief)], [true, true])
    save(hub, 30)
    await assert.rejects(rotate(hub, { by, withoutSince: 10 }, 40), /only since/)
    const label = await rotate(hub, { by, withoutSince: 20 }, 40)
    for (const one of [pump, second]) {
      await connect(hub, one)
      await connect(thief, one)
      assert.deepEqual(
        [one.roster.label, one.names(), one.state.losses],
        [label, ['first', 'second'], undefined],
      )
      assert.deepEqual([one.roster.maps.grants(), one.roster.lineage.length], [[], 1])
    }
    const [ofThief] = await connect(thief, hub)
    assert.deepEqual([ofThief.wasRemoved, thief.roster.label === label], [true, false])
  })

  it('by the recovery key outranks an earlier recovery, also from an old roster or with a slow clock (A4)', async () => {
    const by = await makeRecoveryKey(hub)
    await connect(hub, second)
    await rotate(hub, { by }, 100)
    await rotate(hub)
    await connect(hub, pump)
    const label = await rotate(second, { by }, 200)
    await connect(second, pump)
    assert.deepEqual([pump.roster.label, pump.state.losses?.rival], [label, hub.roster.label])
    const last = await rotate(second, { by }, 50)
    for (const one of [second, hub]) await connect(one, pump)
    assert.equal(pump.roster.label, last)
  })

  it('cannot replace or omit the recovery key (A2)', async () => {
    const by = await makeRecoveryKey(hub)
    const [omitting, replacing] = [
      await thiefOf(hub, withoutRecoveryKey),
      await thiefOf(hub, withoutRecoveryKey),
    ]
    const own = await makeRecoveryKey(replacing)
    for (const thief of [omitting, replacing]) await connect(hub, thief)
    assert.equal(hub.roster.recoveryKey, keyToText(by.publicKey))
    assert.equal(keysViewOf(hub.roster).hasRivalRecoveryKey, true)
    const { label } = hub.roster
    await rotate(replacing, { by: own })
    const blind = await thiefOf(second)
    await rotate(blind)
    for (const thief of [replacing, blind]) await connect(hub, thief)
    assert.equal(hub.roster.label, label)
  })

  it('is refused if no trusted key has signed it, or if its roster has another lineage (A1)', async () => {
    const by = await makeRecoveryKey(hub)
    await connect(hub, second)
    const [forger, next] = [await newKey(), await newKey()]
    const { lineage, certificate, label } = hub.roster
    const endorsed = (signer: PrivateKey, at?: number, statements = 1) =>
      lineage.endorse(signer, { admin: next, statements }, certificate, at)
    const offer = async (shown: Lineage, held = shown): Promise<unknown> => {
      const roster = new Roster(next.publicKey)
      for (const endorsement of held.endorsements)
        await roster.append(next, { type: 'endorsement', endorsement })
      await roster.append(next, { type: 'member', peer: second.peer, name: 'second' })
      const [ofSecond, ofOther] = channels()
      const other = async (): Promise<void> => {
        await exchangeRoster(roster, second.peer, ofOther, 'no receipts')
        ofOther.send({ endorsements: shown.endorsements })
        await ofOther.receive()
        await exchangeRoster(roster, second.peer, ofOther, 'no receipts')
      }
      void other()
      return second.exchanger.exchange(second.roster, hub.peer, ofSecond, 'no receipts')
    }
    await assert.rejects(offer(await endorsed(forger)), /wrong signature/)
    await assert.rejects(offer(await endorsed(hub.admin, 1)), /wrong signature/)
    await assert.rejects(
      offer(await endorsed(hub.admin), await endorsed(forger, 1)),
      /another lineage/,
    )
    const [first] = (await endorsed(hub.admin)).endorsements
    const body = { from: keyToText(forger.publicKey), admin: keyToText(next.publicKey), records: 3 }
    await assert.rejects(
      offer(new Lineage('', [first!, await sign(forger, 'endorsement', body)])),
      /broken lineage/,
    )
    await offer(await endorsed(by, 1, 2))
    assert.equal(second.roster.label, label, 'a record is missing (A6)')
    await offer(await endorsed(by, 2))
    assert.notEqual(second.roster.label, label)
  })

  it('is refused if its recovery key has a certificate that the admin key did not sign (A1)', async () => {
    const [forger, next] = [await newKey(), await newKey()]
    const recovered = async (certifier: PrivateKey): Promise<Lineage> => {
      const certificate = await certify(certifier, keyToText(forger.publicKey))
      return hub.roster.lineage.endorse(forger, { admin: next, statements: 1 }, certificate, 1)
    }
    await (await recovered(hub.admin)).verify()
    await assert.rejects((await recovered(forger)).verify(), /wrong signature/)
  })

  it('is fetched over several connections if the link breaks, and is adopted only when complete (A6)', async () => {
    for (let index = 0; index < 400; index++)
      await hub.roster.append(hub.admin, { type: 'map', map: `m${index}`, bytesMax: 1 })
    const before = pump.roster
    const label = await rotate(hub)
    let attempts = 0
    while (pump.roster === before && ++attempts < 20)
      await connect(hub, pump, 5).catch(() => undefined)
    assert.ok(attempts > 1)
    assert.deepEqual([pump.roster.label, pump.roster.maps.sizeLimitsByMap.size], [label, 401])
  })

  it('keeps removals and dropped maps, and the map of a leaf that it leaves out (A9)', async () => {
    await hub.remove(second)
    await hub.roster.append(hub.admin, { type: 'drop', map: 'old' })
    await rotate(hub, { without: ['pump'] })
    await rotate(hub)
    const { maps } = hub.roster
    assert.deepEqual(
      [second, pump].map(({ peer }) => hub.roster.membershipOf(peer)),
      ['removed', 'removed'],
    )
    assert.deepEqual([[...maps.droppedMaps], [...maps.sizeLimitsByMap.keys()]], [['old'], ['pump']])
    const [ofPump] = await connect(pump, hub)
    assert.equal(ofPump.wasRemoved, true)
    await assert.rejects(rotate(hub, { without: ['first'] }), { code: 'UNKNOWN_PEER' })
  })

  it('converges on one key after rival changes, in a random order of connections (A4, A8)', async () => {
    const third = await hub.add('third')
    const all = [hub, second, third, pump]
    for (const one of all.slice(1)) await connect(hub, one)
    const labels = [await rotate(hub), await rotate(second)]
    await connect(hub, third)
    await connect(second, pump)
    const random = new Seeded(1)
    for (let step = 0; step < 30; step++) {
      const one = random.pick(all)
      await connect(one, random.pick(all.filter((other) => other !== one)))
    }
    assert.equal(new Set(all.map(({ roster }) => roster.label)).size, 1)
    const loser = labels.find((label) => label !== hub.roster.label)
    assert.deepEqual(
      all.flatMap(({ state }) => state.losses?.rival ?? []),
      [loser, loser],
    )
  })

  it('makes a member note a removal and a drop that the signer had not heard of, and keep both after a rival change (A8)', async () => {
    const third = await hub.add('third')
    await connect(hub, second)
    await second.remove(pump)
    await second.roster.append(second.admin, { type: 'drop', map: 'pump' })
    await rotate(hub)
    await connect(hub, second)
    const lost = () => openChanges(second.state).map(subjectOf).sort()
    const expected = ['drop pump', `removal ${pump.peer}`]
    assert.deepEqual([lost(), second.state.losses], [expected, undefined])
    for (const _ of [1, 2]) await rotate(third)
    await connect(third, second)
    const { keptOut, losses } = second.state
    assert.deepEqual([keptOut, lost(), losses?.rival], [[pump.peer], expected, hub.roster.label])
  })

  it('is reported as lacking what only a stored receipt of 0.7.0 names (A8)', async () => {
    await rotate(hub)
    const losses = { removed: [pump.peer], dropped: ['pump'] }
    const body = { peer: second.peer, removals: 0, latest: [], addresses: [], version: 1, losses }
    await hub.roster.mergeRemovalReceipt(await sign(second.identity, 'receipt', body))
    assert.deepEqual(openChanges(hub.state).map(subjectOf), [`removal ${pump.peer}`, 'drop pump'])
  })

  it('keeps the secret and the uses of an open ticket, but only if the change is planned (A11)', async () => {
    const ticket = await hub.ticket('batch', { ...LEAF, uses: 5 })
    const secret = hub.state.secrets.get(ticket)
    const [used, gone] = [
      await hub.redeem(ticket, await hub.outsider()),
      await hub.redeem(ticket, await hub.outsider()),
    ]
    await hub.roster.append(hub.admin, {
      type: 'remove',
      peer: gone.peer,
      name: 'x',
      at: 0,
      keepsTicket: true,
    })
    const by = await makeRecoveryKey(hub)
    await rotate(hub)
    await rotate(hub)
    await connect(hub, second)
    const open = redeemableTickets(second.roster, 0)
    assert.deepEqual(
      open.map(({ usesLeft }) => usesLeft),
      [3],
    )
    await takeOverJoinTickets(second.state, { peer: second.peer, key: hub.admin }, open)
    assert.equal(second.state.secrets.get(ticket), secret)
    second.admin = hub.admin
    await second.remove(used)
    assert.deepEqual(redeemableTickets(second.roster, 0), [])
    await rotate(hub, { by })
    assert.deepEqual(redeemableTickets(hub.roster, 0), [])
  })

  it('frees room for invitations in a full roster, which is flagged as nearly full beforehand', async () => {
    const padding = { type: 'revoke', ticket: '0'.repeat(16), padding: 'x'.repeat(15_000) } as const
    while (keysViewOf(hub.roster).nearlyFull !== true) await hub.roster.append(hub.admin, padding)
    await hub.ticket('still')
    while (hub.roster.bytes < 4 * 2 ** 20) await hub.roster.append(hub.admin, padding)
    await assert.rejects(hub.ticket('late'), { code: 'ROSTER_FULL', message: /rotate-key/ })
    await rotate(hub)
    await hub.ticket('late')
    assert.deepEqual(keysViewOf(hub.roster), {})
  })
})
