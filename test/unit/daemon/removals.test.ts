/** How an operator sees the removals that are held back. */
import assert from 'node:assert/strict'
import { fromBinaryString } from '../../../src/core/dots/bytes.ts'
import { encodeSubkey } from '../../../src/core/data-types/keys/subkeys.ts'
import type { EngineView } from '../../../src/core/engine/view.ts'
import { listQuarantinedRemovals } from '../../../src/daemon/data/removals.ts'

describe('the list of removals that are held back', () => {
  it('groups the fields of a hash under its key, with wall-clock times', () => {
    const held = [
      { key: encodeSubkey('hash', 'f', 'x'), peer: 'b', since: 100, items: [{}, {}] },
      { key: 'plain', peer: 'c', since: 200, items: [{}] },
      { key: encodeSubkey('hash', 'f', 'y'), peer: 'b', since: 300, items: [{}] },
    ]
    const view = { removalsHeld: () => held, doubts: () => ({ removals: 7 }) }
    assert.deepEqual(
      listQuarantinedRemovals(view as unknown as EngineView, { mono: 500, wall: 9_500 }),
      {
        held: 7,
        keys: [
          { key: fromBinaryString('hash'), peer: 'b', since: 9_100, siblings: 3 },
          { key: fromBinaryString('plain'), peer: 'c', since: 9_200, siblings: 1 },
        ],
      },
    )
  })
})
