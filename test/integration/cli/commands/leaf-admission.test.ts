/** The commands that admit and remove machines, on a member that serves a leaf. */
import assert from 'node:assert/strict'
import { defaultConfig } from '../../../../src/index.ts'
import type { Daemon } from '../../../../src/index.ts'
import { utf8 } from '../../../harness/control.ts'
import { MapFleet, sees } from '../../../harness/map-fleet.ts'
import { typingAt } from '../../../harness/typing.ts'

describe('on a member with a connected leaf', () => {
  const fleet = new MapFleet()
  let pump: Daemon
  const hearsay = (line: string) => typingAt(defaultConfig(fleet.path('hub')).socket.path)(line)

  beforeEach(async () => {
    await fleet.found()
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

  it('"remove" says that the leaf needs --revoke', async () => {
    const { code, err } = await hearsay('remove pump')
    assert.equal(code, 1)
    assert.match(err, /pump is a leaf.*"hearsay remove --revoke pump".*\(UNKNOWN_PEER\)/)
  })
})
