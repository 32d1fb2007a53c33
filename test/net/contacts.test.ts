/** Why peers are not linked: what is remembered of failed attempts, and for how long. */
import assert from 'node:assert/strict'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { DialFailures } from '../../src/net/dial/dial-failures.ts'
import { peerId } from './peer-ids.ts'

const ADDRESS = '/ip4/10.0.0.5/tcp/4001'
const refusal = new Error('connect ECONNREFUSED')

describe('contacts', () => {
  it('remember a limited number of failures, the latest', () => {
    const contacts = new DialFailures([], () => true)
    for (let count = 0; count < 5000; count++) contacts.refused(`p${count}`, 'no')
    const peers = contacts.failures().map(({ peer }) => peer)
    assert.ok(peers.length < 5000, 'all of them are kept')
    assert.ok(peers.includes('p4999') && !peers.includes('p0'))
  })

  it('say nothing of an address that only an operator has tried', () => {
    const contacts = new DialFailures([ADDRESS], () => false)
    const other = '/ip4/10.0.0.6/tcp/4001'
    for (const address of [ADDRESS, other]) contacts.failed([address], refusal)
    assert.deepEqual(
      contacts.failures().map(({ address, kind }) => [address, kind]),
      [[ADDRESS, 'unreachable']],
    )
    assert.ok(contacts.wasTried(other))
    assert.equal(contacts.wasTried('/ip4/10.0.0.7/tcp/4001'), false)
  })

  it('know the peer that answered at an address, until it is forgotten', async () => {
    const peer = String(peerIdFromPrivateKey(await generateKeyPair('Ed25519')))
    const contacts = new DialFailures([ADDRESS], () => false)
    contacts.failed([ADDRESS], refusal)
    contacts.reached([ADDRESS], peer)
    assert.deepEqual(contacts.failures(), [])
    assert.ok(contacts.wasTried(`${ADDRESS}/p2p/${peer}`))
    contacts.failed([ADDRESS], refusal)
    assert.ok(contacts.hasFailure(peer))
    contacts.forget(peer)
    assert.deepEqual(contacts.failures(), [])
    contacts.failed([ADDRESS], refusal)
    const [failure] = contacts.failures()
    assert.deepEqual([failure?.address, failure?.peer], [ADDRESS, undefined])
  })

  it('keep 2048 failures, and count a repeated one as new', () => {
    const contacts = new DialFailures([], () => true)
    for (let count = 0; count < 2048; count++) contacts.refused(`p${count}`, 'no')
    for (const peer of ['p0', 'new']) contacts.parted(peer)
    assert.deepEqual(
      ['p0', 'p1', 'p2', 'new'].filter((peer) => contacts.hasFailure(peer)),
      ['p0', 'p2', 'new'],
    )
  })

  it('note the failure of a known peer at any address, and none of a stranger', () => {
    const [known, stranger] = [peerId(1), peerId(2)]
    const contacts = new DialFailures([], (peer) => peer === known)
    for (const peer of [known, stranger]) contacts.failed([`${ADDRESS}/p2p/${peer}`], refusal)
    assert.deepEqual(
      contacts.failures().map(({ peer }) => peer),
      [known],
    )
    assert.ok(contacts.wasTried(`/ip4/10.0.0.6/tcp/1/p2p/${known}`))
    contacts.reached([], known)
    assert.deepEqual(contacts.failures(), [])
  })

  it('keep what they know of an address when another peer is forgotten', () => {
    const contacts = new DialFailures([ADDRESS], () => false)
    contacts.reached([ADDRESS], 'stays')
    contacts.forget('goes')
    assert.ok(contacts.wasTried(ADDRESS))
    contacts.failed([ADDRESS], refusal)
    assert.ok(contacts.hasFailure('stays'))
  })

  it('remember no more than 2048 attempts', () => {
    const contacts = new DialFailures([], () => false)
    contacts.failed([ADDRESS], refusal)
    for (let count = 1; count < 2048; count++) contacts.reached([], `p${count}`)
    assert.ok(contacts.wasTried(ADDRESS))
    contacts.reached([], 'one more')
    assert.ok(!contacts.wasTried(ADDRESS))
  })
})
