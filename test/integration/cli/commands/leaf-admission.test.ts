/** The commands that admit and remove machines, on a member that serves a leaf. */
import assert from 'node:assert/strict'
import { Redis } from 'ioredis'
import { defaultConfig } from '../../../../src/index.ts'
import type { Daemon } from '../../../../src/index.ts'
import { utf8 } from '../../../harness/control.ts'
import { MapFleet, sees } from '../../../harness/map-fleet.ts'
import { typingAt } from '../../../harness/typing.ts'
import { until } from '../../../harness/waits.ts'

describe('on a member with a connected leaf', () => {
  const fleet = new MapFleet()
  let pump: Daemon
  const hearsay = (line: string) => typingAt(defaultConfig(fleet.path('hub')).socket.path)(line)

  beforeEach(async () => {
    await fleet.found({
      extraSockets: [{ path: fleet.path('redis'), protocol: 'redis', access: 'full', map: 'pump' }],
    })
    pump = await fleet.join({ name: 'pump', leaf: true, ownMap: true })
    await pump.map('own').put(utf8('k'), utf8('before'))
    await sees(fleet.hub, 'pump', 'k', 'before')
  })
  afterEach(() => fleet.end())

  it('"allow add --connected" lists the leaf, whose writes keep arriving', async () => {
    const { out } = await hearsay('--json allow add --connected')
    assert.deepEqual((JSON.parse(out) as { hungUp: string[] }).hungUp, [])
    await pump.map('own').put(utf8('k'), utf8('after'))
    await sees(fleet.hub, 'pump', 'k', 'after')
  })

  it('"allow add" refuses to create a list that would disconnect the leaf', async () => {
    const { code, err } = await hearsay(`allow add ${fleet.hub.peerId}`)
    assert.equal(code, 1)
    assert.match(err, new RegExp(`would disconnect ${pump.peerId}`))
  })

  it('"doctor" gives the command for a leaf, if expired keys wait for one', async () => {
    await pump.map('own').put(utf8('large'), new Uint8Array(200_000))
    await until('the value', () => fleet.hub.map('pump').get(utf8('large')) !== undefined)
    await pump.stop()
    // PEXPIRE counts from its commit. A deadline of HTTP may have passed by then, and so delete the key.
    const redis = new Redis({ path: fleet.path('redis') })
    assert.equal(await redis.pexpire('large', 1).finally(() => redis.disconnect()), 1)
    const advice = /!! +expired data .*"hearsay remove --revoke pump", with --keep-tickets/
    await until('the advice', async () => advice.test((await hearsay('--map pump doctor')).out))
    await until('the metric of its alert', async () =>
      (await fleet.client('hub').metrics()).includes('hearsay_garbage_held_by{member="pump"} 1'),
    )
  })

  it('"remove" says that the leaf needs --revoke', async () => {
    const { code, err } = await hearsay('remove pump')
    assert.equal(code, 1)
    assert.match(
      err,
      /pump is a leaf.*"hearsay remove --revoke pump", with --keep-tickets.*\(UNKNOWN_PEER\)/,
    )
  })
})
