import assert from 'node:assert/strict'
import type { Member } from '../../../src/api/membership.ts'
import { listLeaves } from '../../../src/daemon/leaf-monitoring/leaf-list.ts'

/** Each member is named after its state. */
function unheardAmong(...states: Member['state'][]): string[] {
  const noLeaf = () => assert.fail('no leaf is listed')
  return listLeaves({
    listed: [],
    members: states.map((state) => ({ name: state, peer: state, state }) as Member),
    recordOf: noLeaf,
    isConnectedHere: noLeaf,
    obeysOldKey: noLeaf,
    roomOf: noLeaf,
    skewMs: 0,
    now: 0,
  }).unheard
}

describe('the list of leaves', () => {
  it('names a member that cannot report its leaves, but not one that was replaced', () => {
    assert.deepEqual(unheardAmong('self', 'linked', 'unreached', 'replaced'), ['unreached'])
  })

  it('names a member without a link only if no other member can relay its report', () => {
    assert.deepEqual(unheardAmong('self', 'known', 'linked'), [])
    assert.deepEqual(unheardAmong('self', 'known'), ['known'])
  })
})
