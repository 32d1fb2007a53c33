/** The time from which a relative TTL counts. */
import assert from 'node:assert/strict'
import { FleetTime } from '../../../../src/core/self/fleet-time.ts'

const [RELEASE, RIGHT, UNSET] = [1_000_000_000, 2_000_000_000, 60_000]
const [SKEW, HOUR] = [60_000, 3_600_000]

describe("the fleet's time", () => {
  const cases: [
    title: string,
    own: number,
    members: number[],
    start: number | undefined,
    isLeaf?: true,
  ][] = [
    ['is the own clock without a link', RIGHT - HOUR, [], RIGHT - HOUR],
    ['corrects a slow clock by the median', RIGHT - HOUR, [RIGHT, RIGHT + HOUR], RIGHT],
    ['ignores one fast member of three', RIGHT, [RIGHT, RIGHT + HOUR], RIGHT],
    ['never shortens a TTL', RIGHT + HOUR, [RIGHT, RIGHT], RIGHT + HOUR],
    ['ignores the noise of a measurement', RIGHT, [RIGHT + 2, RIGHT + 3], RIGHT],
    ['follows the other of two members', RIGHT - 20_000, [RIGHT], RIGHT],
    ['follows the other of two by at most the skew', RIGHT, [RIGHT + HOUR], RIGHT + SKEW],
    ['is that of its member on a leaf', RIGHT - HOUR, [RIGHT], RIGHT, true],
    ['gives a clock that is not set no say', UNSET, [UNSET, RIGHT], RIGHT],
    ['is unknown if no clock is set', UNSET, [UNSET], undefined],
  ]
  for (const [title, wall, members, start, isLeaf = false] of cases) {
    it(title, () => {
      const time = new FleetTime(RELEASE, SKEW, isLeaf)
      for (const [at, clock] of members.entries())
        time.recordMember(`${at}`, clock, { wall, mono: 5 })
      assert.equal(time.ttlStart({ wall, mono: 5 }), start)
    })
  }

  it('runs on when the own clock is set, and ends with the link', () => {
    const time = new FleetTime(RELEASE, SKEW, true)
    time.recordMember('hub', RIGHT, { wall: UNSET, mono: 0 })
    assert.equal(time.ttlStart({ wall: RIGHT + 9, mono: 9 }), RIGHT + 9)
    time.removePeer('hub')
    assert.equal(time.ttlStart({ wall: UNSET, mono: 9 }), undefined)
  })
})
