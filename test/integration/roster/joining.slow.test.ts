/** Daemons that join with a ticket, for the first time or again. */
import assert from 'node:assert/strict'
import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { encode } from 'it-length-prefixed'
import { rotateKeyFile } from '../../../src/config/key-rotation.ts'
import { JOIN_PROTOCOL } from '../../../src/roster/protocol/join-protocol.ts'
import { formatTicket, parseTicket } from '../../../src/roster/tickets/ticket.ts'
import { bytes } from '../../harness/daemons.ts'
import { until } from '../../harness/waits.ts'
import {
  arrives,
  BEHIND_NAT,
  isLinked,
  names,
  rosterOf,
  useRosterCluster,
} from './roster-cluster.ts'

describe('a cluster with a signed member list', () => {
  const { daemons, ports, warnings, start, keyFile, found, add } = useRosterCluster()

  it('rejects a join ticket with a wrong secret, and drops an oversized join request (F6)', async () => {
    const a = await found()
    const { ticket } = await rosterOf(a).invite({ name: 'b' })
    const guessed = formatTicket({ ...parseTicket(ticket), secret: '00'.repeat(32) })
    await assert.rejects(start('b', { join: guessed }), { code: 'CONNECT_FAILED' })
    const socket = connect(ports.get('a')!, '127.0.0.1').on('error', () => undefined)
    const lines = ['/multistream/1.0.0\n', `${JOIN_PROTOCOL}\n`]
    socket.write(lines.map((line) => String.fromCharCode(line.length) + line).join(''))
    const request = JSON.stringify({ ticket: parseTicket(ticket).id, padding: ' '.repeat(300) })
    socket.write(encode.single(Buffer.from(request)).subarray())
    let answer = ''
    await new Promise((resolve) =>
      socket.on('data', (data) => (answer += String(data))).on('close', resolve),
    )
    assert.doesNotMatch(answer, /isKnown/)
    assert.deepEqual(names(a), ['a'])
    assert.deepEqual(names(await start('b', { join: ticket })), ['a', 'b'])
  })

  it('accepts a join ticket only once and only at the issuing member, also across a restart (F6)', async () => {
    let a = await found()
    const b = await add(a, 'b')
    copyFileSync(daemons.path('a', 'admin.key'), daemons.path('b', 'admin.key'))
    const { ticket } = await rosterOf(a).invite({ name: 'c' })
    await until('b to show the invitation', () => rosterOf(b).view()!.invited.length === 1)
    await a.stop()
    await assert.rejects(start('c', { join: ticket }), /only the daemon that made the ticket/)
    a = await start('a')
    const both = await Promise.allSettled(['c', 'd'].map((name) => start(name, { join: ticket })))
    assert.deepEqual(both.map(({ status }) => status).sort(), ['fulfilled', 'rejected'])
    assert.match(
      readFileSync(daemons.path('a', 'roster.json'), 'utf8'),
      /member[^}]+name\\":\\"c\\"/,
    )
    await a.stop()
    a = await start('a')
    await assert.rejects(start('e', { join: ticket }), /used already/)

    const revoked = await rosterOf(a).invite({ name: 'e' })
    assert.equal((await rosterOf(a).remove({ member: 'e' })).ticketsRevoked, 1)
    await assert.rejects(start('e', { join: revoked.ticket }), /revoked/)
    await add(b, 'e')
    await until('a to know e', () => names(a).includes('e'))
  })

  it('rejects a join ticket of another cluster without consuming the ticket', async () => {
    const [a, other] = [await found(), await found('other')]
    const { ticket } = await rosterOf(a).invite({ name: 'x' })
    await other.stop()
    await assert.rejects(start('other', { join: ticket }), /the map in .* belongs to another fleet/)
    await assert.rejects(
      start('x', { join: ticket, networkKey: keyFile() }),
      /another fleet than the key file/,
    )
    const local = await start('x')
    await local.put(bytes('local'), bytes('1'))
    await local.stop()
    await assert.rejects(start('x', { join: ticket }), /add --adopt/)
    assert.equal(rosterOf(a).view()!.invited.length, 1)
    await start('x', { join: ticket, adopt: true })
    await arrives(a, 'local')
  })

  it('requires a member to rejoin with a ticket if that member loses the list (F7)', async () => {
    const a = await found()
    const { ticket } = await rosterOf(a).invite({ name: 'b' })
    const b = await start('b', { join: ticket })
    await b.put(bytes('k'), bytes('1'))
    await arrives(a, 'k')
    await b.stop()
    assert.equal(readFileSync(daemons.path('b', 'format'), 'utf8'), 'hearsay-data 3\n')
    const file = daemons.path('b', 'roster.json')
    writeFileSync(file, readFileSync(file, 'utf8').replace('"adopts":false', '"adopts":true'))
    await assert.rejects(start('b'), { code: 'BAD_ROSTER', message: /damaged/ })
    rmSync(file)
    await assert.rejects(start('b'), { code: 'BAD_ROSTER', message: /missing/ })
    assert.deepEqual(names(await add(a, 'b')), ['a', 'b'])
  })

  it('does not revert to a replaced signing key when a member restarts with an outdated join ticket (F7)', async () => {
    const stolen = await found()
    await (await add(stolen, 'b')).stop()
    const { ticket } = await rosterOf(stolen).invite({ name: 'b' })
    const b = await start('b', { join: ticket })
    const { admin } = await rosterOf(b).init({ newKey: true })
    await b.stop()
    assert.equal(rosterOf(await start('b', { join: ticket })).view()!.admin, admin)
  })

  it('admits a daemon with a join ticket although the configured network key file does not exist', async () => {
    const a = await found()
    const profile = { networkKey: daemons.path('etc', 'fleet.key') }
    await assert.rejects(start('b', profile), { code: 'BAD_KEY_FILE' })
    await (await add(a, 'b', profile)).stop()
    await a.put(bytes('k'), bytes('1'))
    await arrives(await start('b', profile), 'k')
  })

  describe('lets a member rejoin with a new ticket', () => {
    for (const where of ['b/network.key', 'named.key']) {
      for (const fault of ['is out of date', 'is lost']) {
        it(`if the member's network key ${fault} (${where === 'named.key' ? 'custom' : 'default'} key file)`, async () => {
          let a = await found()
          const file = daemons.path(where)
          const isNamed = where === 'named.key'
          if (isNamed) copyFileSync(daemons.path('a', 'network.key'), file)
          const settings = { ...BEHIND_NAT, ...(isNamed && { networkKey: file }) }
          const b = await add(a, 'b', settings)
          await a.stop()
          await b.put(bytes('only here'), bytes('1'))
          await b.stop()
          if (fault === 'is lost') {
            rmSync(file)
            await assert.rejects(start('b', settings), { code: 'BAD_KEY_FILE' })
          } else for (let i = 0; i < 3; i++) await rotateKeyFile(daemons.path('a', 'network.key'))
          a = await start('a')
          assert.equal((await add(a, 'b', settings)).peerId, b.peerId)
          await arrives(a, 'only here')
        })
      }
    }

    it("on a second attempt, if the ticket's issuer was offline during the first", async () => {
      let a = await found()
      await (await add(a, 'b')).stop()
      const { ticket } = await rosterOf(a).invite({ name: 'b' })
      await a.stop()
      for (let i = 0; i < 3; i++) await rotateKeyFile(daemons.path('a', 'network.key'))
      await (await start('b', { join: ticket })).stop()
      assert.match(warnings.join(), /ignored until the next start/)
      a = await start('a')
      const b = await start('b', { join: ticket })
      await until('a link', () => isLinked(a, b))
    })

    it("without reducing the ticket's remaining uses", async () => {
      const a = await found()
      const b = await add(a, 'b')
      await until('its receipt', () =>
        rosterOf(a)
          .view()!
          .members.every(({ joined }) => joined),
      )
      await b.stop()
      await start('b', { join: (await rosterOf(a).invite({ name: 'many', uses: 2 })).ticket })
      assert.equal(rosterOf(a).view()!.invited[0]!.usesLeft, 2)
    })
  })

  it('does not log STORE_MISSING after a failed join', async () => {
    const a = await found()
    await assert.rejects(start('b', { join: 'typo' }), { code: 'BAD_TICKET' })
    await (await add(a, 'b')).stop()
    assert.doesNotMatch(warnings.join(), /STORE_MISSING/)
    rmSync(daemons.path('b', 'store'), { recursive: true })
    await start('b')
    assert.match(warnings.join(), /STORE_MISSING/)
  })
})
