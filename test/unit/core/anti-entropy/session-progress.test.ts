import assert from 'node:assert/strict'
import { SessionProgress } from '../../../../src/core/anti-entropy/session-progress.ts'
import type { PeerView } from '../../../../src/core/anti-entropy/peer-view.ts'
import type { SessionChannel } from '../../../../src/core/anti-entropy/session-channel.ts'
import { emptyRepairResult } from '../../../../src/core/contract/repair-result.ts'
import type { Item } from '../../../../src/core/map/item.ts'

describe('the count of the keys that a session has changed', () => {
  it('has each key once, but remembers only the first keys of a large sync', () => {
    const result = emptyRepairResult()
    const channel = { result, host: { quarantinedItemCount: () => 0 } } as SessionChannel
    const progress = new SessionProgress(channel, {} as PeerView, 0)
    const change = (keys: string[]): number => {
      progress.recordSupersededItems(keys.map((key) => ({ key }) as Item))
      return result.keysChanged
    }
    assert.equal(change(['a', 'b', 'a']), 2)
    assert.equal(change(Array.from({ length: 200_000 }, (_, i) => `${i}`)), 200_002)
    assert.equal(change(['a', '10000']), 200_002)
    assert.equal(change(['199999']), 200_003, 'the session keeps every key in memory')
  })
})
