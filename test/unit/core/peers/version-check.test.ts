/** A release talks to the one before it, and to no older one (E13). */
import assert from 'node:assert/strict'
import { isOutdated } from '../../../../src/api/releases.ts'
import { checkVersion } from '../../../../src/core/peers/version-check.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import { RedisFleet } from '../../../harness/redis-fleet.ts'

const HELLO = { map: new Uint8Array(16), nonce: new Uint8Array(8), name: 'old' }

/** Starts a member, and a peer of this release. Returns the reasons why the member has ended links. */
function meet(release: string, role: 'member' | 'writer' | 'reader') {
  const roles = {
    member: { nodes: 2 },
    writer: { nodes: 2, writers: 1 },
    reader: { nodes: 1, readers: 1 },
  }
  const options = ({ index }: SimNode) => (index === 1 ? { release } : {})
  const fleet = new RedisFleet({ seed: 1, options, ...roles[role] })
  const [member, peer] = fleet.nodes as [SimNode, SimNode]
  const reasons: string[] = []
  fleet.observers.push({
    after(node, _event, effects) {
      for (const effect of effects)
        if (node === member && effect.type === 'disconnect') reasons.push(effect.reason)
    },
  })
  fleet.found()
  fleet.pass(1_000)
  fleet.send(member, [['SET', 'k', 'v']], () => undefined)
  fleet.pass(30_000)
  return { reasons, hasKey: fleet.view(peer, 'k').type !== undefined }
}

describe('the release of a peer', () => {
  for (const role of ['member', 'writer', 'reader'] as const) {
    it(`is refused with the step for a ${role} of 0.8.0, which gets no data`, () => {
      const { reasons, hasKey } = meet('0.8.0', role)
      assert.match(reasons[0]!, /^UNKNOWN_VERSION: node1 runs 0\.8\.0, .* Upgrade hearsay there/)
      assert.equal(hasKey, false)
    })

    it(`is accepted for a ${role} of 0.9.0`, () => {
      assert.deepEqual(meet('0.9.0', role), { reasons: [], hasKey: true })
    })
  }

  it('is compared by numbers, and not as text', () => {
    const releases = ['0.1.0', '0.8.99', '0.9.0', '0.10.0', '0.100.0', '1.0.0', 'custom', undefined]
    assert.deepEqual(releases.filter(isOutdated), ['0.1.0', '0.8.99'])
  })

  it('is refused if it offers no common data format', () => {
    const refusal = (versionMin: number, versionMax: number): string | undefined =>
      checkVersion({ name: 'hub' }, { ...HELLO, release: '0.9.0', versionMin, versionMax })?.message
    assert.match(refusal(1, 1)!, /old offers only format 1.*Remove its setting upgrade\.format/)
    assert.match(refusal(3, 3)!, /old needs format 3, which hub lacks/)
    assert.deepEqual([refusal(1, 2), refusal(2, 3)], [undefined, undefined])
  })
})
