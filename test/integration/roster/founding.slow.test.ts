/** How running daemons get their first roster. */
import assert from 'node:assert/strict'
import { copyFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { evaluateChecks } from '../../../src/cli/health/checks.ts'
import type { Daemon } from '../../../src/index.ts'
import { defaultConfig } from '../../../src/index.ts'
import { bytes } from '../../harness/daemons.ts'
import { typingAt } from '../../harness/typing.ts'
import { until } from '../../harness/waits.ts'
import {
  addressOf,
  arrives,
  isLinked,
  names,
  rosterOf,
  useRosterCluster,
} from './roster-cluster.ts'

describe('a cluster with a signed member list', () => {
  const { daemons, start, keyFile, add } = useRosterCluster()

  it('can be created from an existing cluster one daemon at a time, and trusts no signing key sent by a peer (F7)', async () => {
    const networkKey = keyFile()
    const a = await start('a', { networkKey })
    const old = { networkKey, bootstrap: [await addressOf(a)] }
    let [b, x] = [await start('b', old), await start('x', old)]
    await b.put(bytes('before'), bytes('1'))
    await until(
      'a to know all',
      () => a.membership.members().filter(({ name }) => name).length === 3,
    )
    const made = await rosterOf(a).init()
    assert.deepEqual(
      made.members.map(({ name, joined }) => [name, joined]),
      [
        ['a', true],
        ['b', false],
        ['x', false],
      ],
    )
    await assert.rejects(rosterOf(a).init(), { code: 'ROSTER_EXISTS' })
    await a.put(bytes('meanwhile'), bytes('1'))
    await arrives(b, 'meanwhile')
    assert.equal(rosterOf(b).view(), undefined)
    assert.equal(
      readFileSync(daemons.path('b', 'format'), 'utf8'),
      readFileSync(daemons.path('x', 'format'), 'utf8'),
    )
    assert.notEqual(
      readFileSync(daemons.path('a', 'format'), 'utf8'),
      readFileSync(daemons.path('b', 'format'), 'utf8'),
    )
    assert.equal(existsSync(daemons.path('b', 'roster.json')), false)

    const { unconfirmed } = await rosterOf(a).remove({ member: 'x', timeoutMs: 0 })
    assert.deepEqual(unconfirmed, [{ peer: b.peerId, name: 'b', joined: false, unconfirmed: 1 }])
    await b.stop()
    b = await add(a, 'b', old)
    assert.equal(b.peerId, unconfirmed[0]!.peer)
    assert.notEqual(b.get(bytes('before')), undefined)
    assert.deepEqual((await rosterOf(a).remove({ member: 'x', timeoutMs: 60_000 })).unconfirmed, [])

    // A roster of its own, with the same members, gives it nothing.
    await rosterOf(x).init({ newKey: true })
    await assert.rejects(x.connect(await addressOf(b)), /was removed/)
    assert.deepEqual([rosterOf(b).view()!.admin, names(b)], [made.admin, ['a', 'b']])
  })

  describe('is begun by the setting init', () => {
    it('in one start that keeps the data, and can be repeated', async () => {
      const local = await start('a')
      await local.put(bytes('k'), bytes('1'))
      await local.stop()
      const first = await start('a', { init: true })
      assert.equal(first.completeness().state, 'complete')
      const { admin } = rosterOf(first).view()!
      await arrives(await add(first, 'b'), 'k')
      await first.stop()
      const again = await start('a', { init: true })
      assert.deepEqual([rosterOf(again).view()!.admin, names(again)], [admin, ['a', 'b']])
    })

    it('with the keys that an interrupted start has left', async () => {
      await (await start('a', { init: true })).stop()
      await (await start('b')).stop()
      const keys = ['network.key', 'admin.key']
      for (const file of keys) copyFileSync(daemons.path('a', file), daemons.path('b', file))
      assert.equal(rosterOf(await start('b', { init: true })).view()!.isAdmin, true)
      for (const file of keys)
        assert.deepEqual(
          readFileSync(daemons.path('b', file)),
          readFileSync(daemons.path('a', file)),
        )
    })

    it('but not beside a ticket, a key file or the data of another fleet', async () => {
      const networkKey = keyFile()
      const keyed = await start('a', { networkKey })
      await keyed.put(bytes('k'), bytes('1'))
      await keyed.stop()
      const init = (more = {}) => start('a', { init: true, ...more })
      await assert.rejects(init({ join: 'hearsay1-' }), { code: 'BAD_CONFIG', message: /only one/ })
      await assert.rejects(init({ networkKey }), { code: 'BAD_CONFIG', message: /fleet init/ })
      await assert.rejects(init(), { code: 'STORE_OF_OTHER_CLUSTER' })
      const untouched = await start('a', { networkKey })
      assert.equal(rosterOf(untouched).view(), undefined)
      assert.notEqual(untouched.get(bytes('k')), undefined)
    })
  })

  it('is reported by a member that has not joined the list, as long as a peer with the list is connected', async () => {
    const networkKey = keyFile()
    const a = await start('a', { networkKey })
    const old = { networkKey, bootstrap: [await addressOf(a)] }
    let b = await start('b', old)
    await until('the link', () => isLinked(a, b) && isLinked(b, a))
    await a.put(bytes('k'), bytes('1'))
    await arrives(b, 'k')
    const type = typingAt(defaultConfig(daemons.path('b')).socket.path)
    const holder = async () => (await b.status()).peerWithRoster?.name
    assert.equal('peerWithRoster' in (await b.status()), false)
    assert.doesNotMatch((await type('doctor')).out, /roster/)

    await rosterOf(a).init()
    await until('b to learn it on the open link', async () => (await holder()) === 'a')
    const advice = /not joined the roster yet, which a holds\. Run "hearsay fleet invite b".*--join/
    for (const line of ['fleet status', 'fleet invite c']) {
      const { code, err } = await type(line)
      assert.equal(code, 1)
      assert.match(err, advice)
    }
    const doctor = await type('doctor')
    assert.equal(doctor.code, 0, doctor.out)
    assert.match(doctor.out, /note +roster +This daemon has not joined/)
    assert.match(doctor.out, advice)

    await b.stop()
    b = await start('b', old)
    await until('b to learn it on a new link', async () => (await holder()) === 'a')
    await a.stop()
    await until('b to forget it', async () => (await holder()) === undefined)

    await b.stop()
    const again = await start('a', { networkKey })
    b = await add(again, 'b', old)
    await until('the link', () => isLinked(b, again))
    assert.equal(await holder(), undefined)
  })

  it('makes commands on a named map say which connected member has not joined the list', async () => {
    const networkKey = keyFile()
    const a = await start('a', { networkKey })
    const b = await start('b', { networkKey, bootstrap: [await addressOf(a)] })
    await until('the link', () => isLinked(a, b) && isLinked(b, a))
    await rosterOf(a).init()
    const type = typingAt(defaultConfig(daemons.path('a')).socket.path)
    await until('the map', async () => (await type('map create orders')).code === 0)
    for (const line of ['converged', 'get k --max-staleness 0']) {
      await until(`"${line}" to name the step`, async () => {
        const { code, out, err } = await type(`--map orders ${line}`)
        return code !== 0 && /b .*has not joined the roster.*fleet invite b/.test(out + err)
      })
    }
    assert.doesNotMatch((await type('converged')).out, /roster/)
  })

  it('is not created a second time by mistake, and doctor fails on both members while two lists exist', async () => {
    const networkKey = keyFile()
    const a = await start('a', { networkKey })
    const old = { networkKey, bootstrap: [await addressOf(a)] }
    let b = await start('b', old)
    const knowsBoth = (one: Daemon) =>
      one.membership.members().filter(({ name }) => name).length === 2
    await until('both to know the other', () => [a, b].every(knowsBoth))
    await rosterOf(a).init()
    await assert.rejects(rosterOf(b).init(), {
      code: 'ROSTER_EXISTS',
      message: /a holds it.*fleet invite b.*--join/,
    })
    assert.equal(existsSync(daemons.path('b', 'admin.key')), false)
    assert.ok(isLinked(a, b))

    const problems = async (one: Daemon) =>
      evaluateChecks(await one.status(), Date.now()).problems.join()
    await rosterOf(b).init({ newKey: true })
    await until('the doctor of a', async () => /two rosters: that of b/.test(await problems(a)))
    await until('the doctor of b', async () => /two rosters: that of a/.test(await problems(b)))

    await b.stop()
    b = await add(a, 'b', old)
    await until('the link', () => isLinked(a, b))
    for (const one of [a, b]) assert.doesNotMatch(await problems(one), /two rosters/)
  })

  it('overwrites the admin key file only with newKey, and never overwrites the network key file', async () => {
    const a = await start('a')
    const file = daemons.path('a', 'admin.key')
    writeFileSync(file, 'cut short', { mode: 0o600 })
    const networkKey = readFileSync(keyFile('a/network.key'), 'utf8')
    await assert.rejects(rosterOf(a).init(), {
      code: 'NO_ADMIN_KEY',
      message: /damaged.*--new-key/,
    })
    assert.deepEqual([readFileSync(file, 'utf8'), rosterOf(a).view()], ['cut short', undefined])
    assert.equal((await rosterOf(a).init({ newKey: true })).isAdmin, true)
    assert.equal(readFileSync(daemons.path('a', 'network.key'), 'utf8'), networkKey)
  })
})
