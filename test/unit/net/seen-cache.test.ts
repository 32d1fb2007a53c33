/** For how long a seen payload is remembered. */
import assert from 'node:assert/strict'
import { SeenCache } from '../../../src/net/libp2p/patches/seen-cache.ts'

describe('the gossip deduplication cache', () => {
  it('keeps each entry for its TTL from its first arrival, or until it is cleared', () => {
    let now = 0
    const cache = new SeenCache<string>(100, () => now)
    assert.equal(cache.put('a', 'first'), false)
    now = 100
    assert.deepEqual([cache.put('a', 'again'), cache.put('b', 'later')], [true, false])
    cache.prune()
    assert.equal(cache.get('a'), 'first')
    now = 101
    assert.deepEqual([cache.get('a'), cache.get('b')], [undefined, 'later'])
    cache.prune()
    assert.deepEqual([cache.has('a'), cache.has('b')], [false, true])
    cache.clear()
    assert.equal(cache.size, 0)
  })
})
