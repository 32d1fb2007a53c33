/** The type and members of a key inside a transaction, and how many reads they cost. */
import assert from 'node:assert/strict'
import type { WriteTransaction } from '../../../../src/core/data-types/write/transaction.ts'
import { RefusedWrite } from '../../../../src/core/data-types/write/refusals.ts'
import {
  visibleElementsSorted,
  visibleElements,
  visibleKeyType,
} from '../../../../src/core/data-types/read/reading.ts'
import {
  addMember,
  removeCollectionElement,
  makeExpireCommand,
  setField,
} from '../../../../src/core/data-types/index.ts'
import { binary, SimCluster } from '../../../harness/fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import { RedisFleet } from '../../../harness/redis-fleet.ts'
import { Seeded } from '../../../harness/seeded.ts'

const KEY = binary('online')
const LIFE_MS = 20_000

const addMembers =
  (names: readonly string[]) =>
  (txn: WriteTransaction): void => {
    for (const name of names) addMember(txn, KEY, name)
  }

const addFields =
  (names: readonly string[]) =>
  (txn: WriteTransaction): void => {
    for (const name of names) setField(txn, KEY, name, new Uint8Array(1))
  }

/** A node whose key has expired. What it had is hidden. */
function expired(had: (txn: WriteTransaction) => void): { fleet: SimCluster; node: SimNode } {
  const fleet = new SimCluster({ seed: 1, nodes: 1 })
  const [node] = fleet.nodes as [SimNode]
  fleet.startAll()
  fleet.command(node, had)
  fleet.pass(1_000)
  fleet.command(node, (txn) => makeExpireCommand(KEY, txn.wall + LIFE_MS)(txn))
  fleet.pass(LIFE_MS + 1_000)
  return { fleet, node }
}

/** How many subkeys and items a command reads. */
function readsOf(txn: WriteTransaction, run: () => void): number {
  let reads = 0
  const siblings = txn.siblings.bind(txn)
  txn.siblings = (name) => {
    reads++
    return siblings(name)
  }
  const { committed } = txn
  const fromKey = committed.fromKey.bind(committed)
  committed.fromKey = function* (name) {
    for (const item of fromKey(name)) {
      reads++
      yield item
    }
  }
  run()
  committed.fromKey = fromKey
  return reads
}

describe("the check of a key's data type", () => {
  const members = Array.from({ length: 900 }, (_, at) => `member ${at}`)

  for (const [what, had] of [
    ['did not exist before', () => undefined],
    ['previously held an expired set', addMembers(['a', 'z'])],
    ['previously held an expired hash', addFields(members)],
  ] as const) {
    it(`does a bounded number of reads per SREM if the key ${what}`, () => {
      const { fleet, node } = expired(had)
      fleet.command(node, addMembers(members))
      fleet.pass(1_000)
      const [reads] = fleet.command(node, (txn) =>
        readsOf(txn, () => {
          for (const member of members) assert.ok(removeCollectionElement(txn, KEY, 'm', member))
          for (const member of members)
            assert.ok(!removeCollectionElement(txn, KEY, 'm', `no ${member}`))
        }),
      )
      assert.ok(reads! < 50 * members.length, `${reads} reads`)
    })
  }

  it('stays correct as set members are added and removed, even when commands are rolled back', () => {
    const { fleet, node } = expired(addMembers(['b', 'earlier', 'n']))
    const random = new Seeded(1)
    const seen = new Set<string | undefined>()
    const members = Array.from('abcdefgh')
    const step = (txn: WriteTransaction): void => {
      const member = random.pick(members)
      if (random.chance(0.4)) addMember(txn, KEY, member)
      else if (random.chance(0.1)) makeExpireCommand(KEY, txn.wall + 100 * LIFE_MS)(txn)
      else removeCollectionElement(txn, KEY, 'm', member)
      const isThere = visibleElements(txn, KEY, 'm', txn.wall).next().done !== true
      const kind = visibleKeyType(txn, KEY, txn.wall)
      assert.equal(kind, isThere ? 'set' : undefined)
      seen.add(kind)
    }
    for (let count = 0; count < 300; count++) {
      fleet.command(node, (txn) => {
        for (let steps = random.int(1, 12); steps > 0; steps--) step(txn)
        if (random.chance(0.3)) throw new RefusedWrite('BAD_ARGUMENT', 'refused')
      })
      if (random.chance(0.5)) fleet.pass(100)
    }
    assert.equal(seen.size, 2)
  })
})

describe('within a transaction that has modified a set, the members', () => {
  const membersAfter = (txn: WriteTransaction, after?: string) =>
    visibleElementsSorted(txn, KEY, 'm', txn.wall, after)

  function withSaved<T>(
    members: readonly string[],
    command: (txn: WriteTransaction) => T,
  ): T | undefined {
    const fleet = new SimCluster({ seed: 1, nodes: 1 })
    const [node] = fleet.nodes as [SimNode]
    fleet.startAll()
    fleet.command(node, addMembers(members))
    fleet.pass(1_000)
    return fleet.command(node, command)[0]
  }

  it('are scanned in order from any cursor', () => {
    const found = withSaved(['b', 'e', 'f'], (txn) => {
      addMembers(['g', 'd', 'a', 'c', 'b'])(txn)
      removeCollectionElement(txn, KEY, 'm', 'e')
      return [undefined, 'c', 'g'].map((after) =>
        Array.from(membersAfter(txn, after), ({ field }) => field).join(''),
      )
    })
    assert.deepEqual(found, ['abcdfg', 'dfg', ''])
  })

  it('are iterated lazily, without reading the whole set', () => {
    const saved = Array.from({ length: 1_000 }, (_, n) => `m${n}`)
    const reads = withSaved(saved, (txn) => {
      addMember(txn, KEY, 'new')
      return readsOf(txn, () => membersAfter(txn).next())
    })
    assert.ok(reads! < 50, `${reads} reads`)
  })
})

describe('the TTL of two concurrent strings', () => {
  it(`is the time until both have expired, also after an increment`, () => {
    const fleet = new RedisFleet({ seed: 1, nodes: 2 })
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    const run = (node: SimNode, line: string): void => {
      fleet.send(node, [line.split(' ')], () => undefined)
      fleet.pass(100)
    }
    fleet.form()
    fleet.split([a])
    run(a, 'SET k 1 PX 600000')
    const { deadline } = fleet.view(a, 'k')
    run(b, 'SET k 2 PX 300000')
    fleet.heal()
    fleet.agree()
    assert.equal(fleet.view(b, 'k').deadline, deadline)
    run(b, 'INCRBY k 1')
    assert.equal(fleet.view(b, 'k').deadline, deadline)
  })
})
