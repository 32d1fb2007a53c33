/** Why peers are not linked: what is remembered of failed attempts, and for how long. */
import assert from 'node:assert/strict'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { DialFailures } from '../../../src/net/dial/dial-failures.ts'
import { peerId } from './peer-ids.ts'

const ADDRESS = '/ip4/10.0.0.5/tcp/4001'
const refusal = new Error('connect ECONNREFUSED')

describe('the dial history', () => {
  it('keeps a bounded number of the most recent failures', () => {
    const dialFailures = new DialFailures([], () => true)
    for (let count = 0; count < 5000; count++) dialFailures.recordRefusal(`p${count}`, 'no')
    const peers = dialFailures.failures().map(({ peer }) => peer)
    assert.ok(peers.length < 5000, 'all of them are kept')
    assert.ok(peers.includes('p4999') && !peers.includes('p0'))
  })

  it('lists no failure for an address that was only dialled manually', () => {
    const dialFailures = new DialFailures([ADDRESS], () => false)
    const other = '/ip4/10.0.0.6/tcp/4001'
    for (const address of [ADDRESS, other]) dialFailures.recordFailure([address], refusal)
    assert.deepEqual(
      dialFailures.failures().map(({ address, kind }) => [address, kind]),
      [[ADDRESS, 'unreachable']],
    )
    assert.ok(dialFailures.wasTried(other))
    assert.equal(dialFailures.wasTried('/ip4/10.0.0.7/tcp/4001'), false)
  })

  it('remembers which peer responded at an address, until that peer is forgotten', async () => {
    const peer = String(peerIdFromPrivateKey(await generateKeyPair('Ed25519')))
    const dialFailures = new DialFailures([ADDRESS], () => false)
    dialFailures.recordFailure([ADDRESS], refusal)
    dialFailures.recordSuccess([ADDRESS], peer)
    assert.deepEqual(dialFailures.failures(), [])
    assert.ok(dialFailures.wasTried(`${ADDRESS}/p2p/${peer}`))
    dialFailures.recordFailure([ADDRESS], refusal)
    assert.ok(dialFailures.failures().some((one) => one.peer === peer))
    dialFailures.forget(peer)
    assert.deepEqual(dialFailures.failures(), [])
    dialFailures.recordFailure([ADDRESS], refusal)
    const [failure] = dialFailures.failures()
    assert.deepEqual([failure?.address, failure?.peer], [ADDRESS, undefined])
  })

  it('keeps the last 2048 failures, and treats a repeated failure as the newest', () => {
    const dialFailures = new DialFailures([], () => true)
    for (let count = 0; count < 2048; count++) dialFailures.recordRefusal(`p${count}`, 'no')
    for (const peer of ['p0', 'new']) dialFailures.recordSurplusLinkClosed(peer)
    assert.deepEqual(
      ['p0', 'p1', 'p2', 'new'].filter((peer) =>
        dialFailures.failures().some((one) => one.peer === peer),
      ),
      ['p0', 'p2', 'new'],
    )
  })

  it('lists failed dials to peers in the address book, but not to unknown peers', () => {
    const [known, outsider] = [peerId(1), peerId(2)]
    const dialFailures = new DialFailures([], (peer) => peer === known)
    for (const peer of [known, outsider])
      dialFailures.recordFailure([`${ADDRESS}/p2p/${peer}`], refusal)
    assert.deepEqual(
      dialFailures.failures().map(({ peer }) => peer),
      [known],
    )
    assert.ok(dialFailures.wasTried(`/ip4/10.0.0.6/tcp/1/p2p/${known}`))
    dialFailures.recordSuccess([], known)
    assert.deepEqual(dialFailures.failures(), [])
  })

  it('keeps the entries of one peer when another peer is forgotten', () => {
    const dialFailures = new DialFailures([ADDRESS], () => false)
    dialFailures.recordSuccess([ADDRESS], 'stays')
    dialFailures.forget('goes')
    assert.ok(dialFailures.wasTried(ADDRESS))
    dialFailures.recordFailure([ADDRESS], refusal)
    assert.ok(dialFailures.failures().some((one) => one.peer === 'stays'))
  })

  it('remembers no more than 2048 attempts', () => {
    const dialFailures = new DialFailures([], () => false)
    dialFailures.recordFailure([ADDRESS], refusal)
    for (let count = 1; count < 2048; count++) dialFailures.recordSuccess([], `p${count}`)
    assert.ok(dialFailures.wasTried(ADDRESS))
    dialFailures.recordSuccess([], 'one more')
    assert.ok(!dialFailures.wasTried(ADDRESS))
  })
})
