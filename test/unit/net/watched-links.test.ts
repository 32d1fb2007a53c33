import assert from 'node:assert/strict'
import type { AddressBook } from '../../../src/net/address/address-book.ts'
import type { Channels } from '../../../src/net/channels/channels.ts'
import type { Links } from '../../../src/net/link/links.ts'
import { watchMemberLinks } from '../../../src/net/watched-links.ts'

describe('the links of a member, as its dialler sees them', () => {
  it('count the feeds and the transfers of named maps on the same connection', () => {
    const connection = { direction: 'outbound', remoteAddr: '/ip4/10.0.0.1/tcp/4001' }
    const ofDefault = { connection, sampleProgress: () => ({ fedAt: 100, patienceMs: 5 }) }
    const ofMaps = { sampleProgress: () => ({ fedAt: 900, patienceMs: 20 }) }
    const [link] = watchMemberLinks(
      { entries: () => [['hub', ofDefault]] } as unknown as Links,
      {} as AddressBook,
      { linkTo: () => ofMaps } as unknown as Channels,
    )()
    assert.deepEqual(link?.progress, { fedAt: 900, patienceMs: 25 })
  })
})
