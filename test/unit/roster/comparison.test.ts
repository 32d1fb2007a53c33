/** Each field of each type of record is either found as a lost change, or has a reason why its loss needs no decision (A8). */
import assert from 'node:assert/strict'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { changesLostTo } from '../../../src/roster/records/lost-changes.ts'
import { Statement } from '../../../src/roster/records/records.ts'
import type { StatementOf } from '../../../src/roster/records/records.ts'
import { decideLostChanges, lostChangeViews } from '../../../src/roster/admin/review.ts'
import { Roster } from '../../../src/roster/records/roster.ts'

const MiB = 2 ** 20
const ticket = '0123456789abcdef'
const id = 'a'.repeat(43)
const hub: Statement = { type: 'member', peer: 'hub', name: 'hub' }
const site: Statement = { type: 'member', peer: 'site', name: 'site', ticket }
const pump = { type: 'leaf', peer: 'pump', name: 'pump', ticket } as const
const orders = { type: 'map', map: 'orders', bytesMax: MiB } as const
const grant = { type: 'grant', pattern: 'pump', map: 'orders', access: 'read', id } as const
const removal = { type: 'remove', peer: 'site', name: 'site', at: 0 } as const
const terms = { ticket, name: 'batch', uses: 9, expiresAt: 1, forListed: false, inviter: 'site' }
const invite: Statement = { type: 'invite', ...terms }

/** Both rosters have `shared`, and only one has `lost`. Accepting what is `shown` must make `holds` true. */
interface Case {
  shared: Statement[]
  lost: Statement
  shown: RegExp
  holds(roster: Roster): boolean
}
const lose = (shared: Statement[], lost: Statement, shown: RegExp, holds: Case['holds']): Case => ({
  shared,
  lost,
  shown,
  holds,
})

const aMember = lose(
  [],
  site,
  /the member site/,
  (one) => one.nameOf('site') === 'site' && one.ticketOf('site') === ticket,
)
const aLeaf = lose(
  [],
  pump,
  /the leaf pump/,
  (one) => one.maps.leaf('pump')?.name === 'pump' && one.ticketOf('pump') === ticket,
)
const aRemoval = lose(
  [{ type: 'member', peer: 'site', name: 'site' }],
  removal,
  /the removal of site/,
  (one) => !one.lists('site'),
)
const otherGrant = (change: Partial<StatementOf<'grant'>>): Case => {
  const lost = { ...grant, id: 'b'.repeat(43), ...change }
  return lose([orders, grant], lost, /the grant/, ({ maps }) =>
    ['pattern', 'map', 'access'].every(
      (field) =>
        Reflect.get(maps.grantsById().get(lost.id!) ?? {}, field) === Reflect.get(lost, field),
    ),
  )
}
const ASKED = 'a lost ticket is named when a device asks with it'
const TICKET = {
  ticket: ASKED,
  name: ASKED,
  uses: ASKED,
  expiresAt: ASKED,
  forListed: ASKED,
  inviter: ASKED,
  mask: ASKED,
}

const FIELDS: Record<string, Record<string, Case | string>> = {
  member: { peer: aMember, name: aMember, ticket: aMember, addresses: 'each member signs its own' },
  leaf: {
    peer: aLeaf,
    name: aLeaf,
    ticket: aLeaf,
    ownMapBytes: lose(
      [pump],
      { ...pump, ownMapBytes: MiB },
      /the own map of pump/,
      ({ maps }) => maps.accessOf('pump').get('pump') === 'write',
    ),
  },
  remove: {
    peer: aRemoval,
    name: aRemoval,
    at: 'it is only shown',
    keepsTicket: lose(
      [{ type: 'member', peer: 'site', name: 'site' }, invite],
      removal,
      /the removal of site/,
      (one) => one.distrusts('site'),
    ),
  },
  revoke: {
    ticket: lose([invite], { type: 'revoke', ticket }, /revocation of the ticket batch/, (one) =>
      one.isRevoked(one.tickets.get(ticket)!),
    ),
  },
  grant: {
    pattern: otherGrant({ pattern: 'valve' }),
    map: otherGrant({ map: 'default' }),
    access: otherGrant({ access: 'write' }),
    id: otherGrant({ pattern: '*' }),
  },
  ungrant: {
    grant: lose(
      [orders, grant],
      { type: 'ungrant', grant: 'the last record' },
      /the undoing of the grant/,
      ({ maps }) => maps.grants().length === 0,
    ),
  },
  map: {
    map: lose([], orders, /^the map orders/, ({ maps }) => maps.has('orders')),
    bytesMax: lose(
      [orders],
      { ...orders, bytesMax: 2 * MiB },
      /the size 2 ?MiB of the map orders/,
      ({ maps }) => maps.sizeLimitsByMap.get('orders') === 2 * MiB,
    ),
    wasOwn: 'without it the map only counts towards the limit of maps',
  },
  drop: {
    map: lose(
      [orders],
      { type: 'drop', map: 'orders' },
      /the drop of the map orders/,
      ({ maps }) => !maps.has('orders'),
    ),
  },
  invite: TICKET,
  inviteLeaf: { ...TICKET, ownMapBytes: ASKED },
  handover: { ticket: ASKED, peer: ASKED, epoch: ASKED },
  resync: { map: 'a reader that has missed it reports that it has diverged' },
  dismiss: { change: 'the dismissed change is open again' },
  retired: { ids: 'a removed machine stays out because it is not listed' },
  endorsement: { endorsement: 'only a higher lineage is adopted' },
  recovery: { certificate: 'only a lineage with the same recovery key is adopted' },
}

async function rosterOf(statements: readonly Statement[]) {
  const key = await generateKeyPair('Ed25519')
  const roster = new Roster(key.publicKey)
  for (const one of [hub, ...statements]) {
    const last = roster.recordsMissingFrom([]).at(-1)
    await roster.append(key, one.type === 'ungrant' ? { ...one, grant: last!.hash } : one)
  }
  return { roster, key }
}

describe('the comparison of a roster with its successor', () => {
  it('covers each field of each type of record', () => {
    const fieldsOf = (shape: object): string[] =>
      Object.keys(shape)
        .filter((field) => field !== 'type')
        .sort()
    assert.deepEqual(
      Object.fromEntries(Object.entries(FIELDS).map(([type, all]) => [type, fieldsOf(all)])),
      Object.fromEntries(Statement.options.map(({ shape }) => [shape.type.value, fieldsOf(shape)])),
    )
  })

  for (const [type, fields] of Object.entries(FIELDS))
    for (const [field, one] of Object.entries(fields)) {
      if (typeof one === 'string') continue
      it(`finds a lost ${field} of a record "${type}", and accepting restores it`, async () => {
        const before = await rosterOf([...one.shared, one.lost])
        const { roster, key } = await rosterOf(one.shared)
        assert.deepEqual([one.holds(before.roster), one.holds(roster)], [true, false])
        const lostChanges = changesLostTo(before, roster, 'hub')
        const state = { roster, lostChanges, adopts: false, joinedWith: [], secrets: new Map() }
        const shown = lostChangeViews(state)
        assert.equal(shown.length, 1)
        assert.match(shown[0]!.text, one.shown)
        const reviewer = { peer: 'hub', key, createMap: () => Promise.resolve() }
        await decideLostChanges(state, reviewer, { accept: [shown[0]!.id] }, 0)
        assert.ok(one.holds(roster))
        assert.deepEqual(lostChangeViews(state), [])
      })
    }
})

describe('a review that stops halfway', () => {
  it('names in its error the changes that were already signed', async () => {
    const valve = { ...pump, peer: 'valve', name: 'valve' }
    const before = await rosterOf([pump, valve])
    const { roster, key } = await rosterOf([{ ...valve, peer: 'namesake' }])
    const lostChanges = changesLostTo(before, roster, 'hub')
    const state = { roster, lostChanges, adopts: false, joinedWith: [], secrets: new Map() }
    const accept = lostChangeViews(state).map((one) => one.id)
    const reviewer = { peer: 'hub', key, createMap: () => Promise.resolve() }
    await assert.rejects(
      decideLostChanges(state, reviewer, { accept }, 0),
      /stopped at the leaf valve: the roster has another valve.*in force: accepted the leaf pump\./,
    )
  })
})
