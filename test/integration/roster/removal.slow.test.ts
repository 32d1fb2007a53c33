/** Removals from the roster of running daemons. */
import assert from 'node:assert/strict'
import { readFileSync, rmSync } from 'node:fs'
import { evaluateChecks } from '../../../src/cli/health/checks.ts'
import { bytes } from '../../harness/daemons.ts'
import { until } from '../../harness/waits.ts'
import {
  addressOf,
  arrives,
  BEHIND_NAT,
  isLinked,
  names,
  rosterOf,
  useRosterCluster,
} from './roster-cluster.ts'

describe('a cluster with a signed member list', () => {
  const { daemons, warnings, start, found, add } = useRosterCluster()

  it('keeps the writes of a removed machine but rejects its connections, even on a member that was offline during the removal (F3, F4, F8)', async () => {
    const a = await found()
    let away = await add(a, 'away')
    let x = await add(a, 'x')
    await until('away to know x', () => names(away).includes('x'))
    await away.stop()
    await x.stop()
    const { unconfirmed } = await rosterOf(a).remove({ member: 'x', timeoutMs: 0 })
    assert.deepEqual(
      unconfirmed.map(({ name }) => name),
      ['away'],
    )
    let newer = await add(a, 'newer')
    await Promise.all([a.stop(), newer.stop()])

    away = await start('away')
    x = await start('x')
    await x.connect(await addressOf(away))
    await x.put(bytes('late'), bytes('accepted before the news'))
    await arrives(away, 'late')

    // The admin machine is off, and these two have never met.
    newer = await start('newer')
    await away.connect(await addressOf(newer))
    await until('x to be shut out', () => !isLinked(away, x) && !isLinked(x, away))
    await arrives(newer, 'late')
    await assert.rejects(x.connect(await addressOf(away)), /was removed from the fleet/)
    await until('all to confirm', () => rosterOf(newer).view()!.removed[0]!.unconfirmed === 0)
    assert.ok(away.membership.members().every(({ name }) => name !== 'x'))

    await x.stop()
    rmSync(daemons.path('x', 'identity.key'))
    x = await start('x')
    await assert.rejects(x.connect(await addressOf(away)), /not on the roster of the peer/)
    const bare = await start('bare', { networkKey: daemons.path('x', 'network.key') })
    await assert.rejects(bare.connect(await addressOf(away)), { code: 'CONNECT_FAILED' })
    assert.deepEqual(
      away.peers().map(({ peer }) => peer),
      [newer.peerId],
    )
  })

  it('rejects a removal by name as ambiguous if both a member and a join ticket have that name', async () => {
    const a = await found()
    const [away, x] = [await add(a, 'away'), await add(a, 'x')]
    await Promise.all([away.stop(), x.stop()])
    const roster = rosterOf(a)
    const remove = (member: string, more = {}) => roster.remove({ member, timeoutMs: 0, ...more })
    const left = () => [names(a), roster.view()!.invited.map(({ usesLeft }) => usesLeft)]
    const ambiguous = { code: 'BAD_ARGUMENT', message: RegExp(`--ticket x".* ${x.peerId}"`) }

    await roster.invite({ name: 'x' })
    await assert.rejects(remove('x'), ambiguous)
    assert.deepEqual(left(), [['a', 'away', 'x'], [1]])
    await remove('x', { ticketsOnly: true })
    await assert.rejects(remove('x', { ticketsOnly: true }), { code: 'UNKNOWN_PEER' })
    assert.deepEqual(left(), [['a', 'away', 'x'], []])

    await roster.invite({ name: 'x' })
    await roster.invite({ name: 'x', uses: 20 })
    await remove(x.peerId)
    assert.deepEqual(left(), [['a', 'away'], [20]])

    // `away` has not confirmed, so this may be a repetition.
    await assert.rejects(remove('x'), ambiguous)
    assert.equal((await remove(x.peerId)).unconfirmed.length, 1)
    assert.deepEqual(left(), [['a', 'away'], [20]])
  })

  it('drops a removed member from every member list and address book', async () => {
    const a = await found()
    const [b, x] = [await add(a, 'b'), await add(a, 'x')]
    await until('b to list x', () => b.membership.members().some(({ name }) => name === 'x'))
    await x.stop()
    assert.deepEqual((await rosterOf(a).remove({ member: 'x', timeoutMs: 60_000 })).unconfirmed, [])
    for (const one of [a, b]) {
      await until('x to be gone from the member list', () => {
        const file = readFileSync(daemons.path(one === a ? 'a' : 'b', 'members.json'), 'utf8')
        return !JSON.stringify((JSON.parse(file) as { members: unknown }).members).includes(
          x.peerId,
        )
      })
      // The file may be older than the arrival of x.
      await until('its address to be gone', () => one.membership.known().length === 1)
      assert.deepEqual(
        one.membership.known().map(({ peer }) => peer),
        [(one === a ? b : a).peerId],
      )
      assert.equal((await one.status()).members?.missing, 0)
    }
  })

  it('treats its last remaining member as fully synced, even after a restart', async () => {
    let a = await found()
    const b = await add(a, 'b', { drainTimeout: 60_000 })
    await until('b to be complete', () => b.completeness().state === 'complete')
    await b.leave()
    await until('a to forget b', () => a.membership.known().length === 0)
    await a.stop()
    a = await start('a')
    assert.equal(a.completeness().state, 'complete')
  })

  it("keeps a removal visible in the removed node's health check, even after that node forgets all peers", async () => {
    const a = await found()
    const b = await add(a, 'b', { ...BEHIND_NAT, members: { forgetAfter: 1_000 } })
    await until('a copy of the map', () => b.completeness().state === 'complete')
    await rosterOf(a).remove({ member: 'b', timeoutMs: 0 })
    await until('the log', () => /REMOVED_FROM_FLEET.*was removed/.test(warnings.join()))
    await until('a to be forgotten', () => b.membership.members().length === 1)
    assert.match(evaluateChecks(await b.status(), Date.now()).problems.join(), /was removed/)
  })
})
