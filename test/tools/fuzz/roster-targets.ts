/** What a daemon that is no member can send, and a ticket as it is typed. */
import { crc32 } from 'node:zlib'
import { HearsayError } from '../../../src/errors.ts'
import { decodeMessage } from '../../../src/roster/protocol/exchange.ts'
import { decodeRequest } from '../../../src/roster/protocol/join-protocol.ts'
import { parseReceipt, parseRecord } from '../../../src/roster/records/records.ts'
import { formatTicket, parseTicket } from '../../../src/roster/tickets/ticket.ts'
import { mutateBytes, mutateText } from './mutate.ts'

const PEER = '12D3KooWGRwaHWPNdunu89DZG3r7c2CvHS1qHfqBQ1kbJY9EykZQ'
const HASH = 'h'.repeat(43)
const ID = '0123456789abcdef'
const PREFIX = 'hearsay1-'

const json = (value: object): Buffer => Buffer.from(JSON.stringify(value))
const signed = (body: object) => ({ body: JSON.stringify(body), signature: 's'.repeat(86) })

function accepts(run: (input: Uint8Array) => unknown): (input: Uint8Array) => boolean {
  return (input) => {
    try {
      run(input)
      return true
    } catch (error) {
      if (error instanceof HearsayError) return false
      throw error
    }
  }
}

export function rosterTargets() {
  const hello = { admin: ID, origin: ID, digests: [HASH, HASH], you: 'member', have: [HASH] }
  const records = [signed({ type: 'remove', peer: PEER, name: 'a', at: 1, parents: [HASH] })]
  const receipts = [signed({ peer: PEER, removals: 1, latest: [], addresses: [], version: 1 })]
  const addresses = ['/ip4/192.0.2.1/tcp/4001', '/dns/host.example/tcp/4001']
  const ticket = { id: ID, secret: ID.repeat(4), cluster: ID.repeat(2), admin: ID, peer: PEER }
  const ticketBytes = Buffer.from(
    formatTicket({ ...ticket, addresses }).slice(PREFIX.length),
    'base64url',
  )
  return [
    {
      name: 'roster message',
      samples: [json(hello), json({ ...hello, records, receipts })],
      mutate: mutateText,
      run: accepts((input) => {
        const message = decodeMessage(input)
        for (const one of message.records) parseRecord(one)
        for (const one of message.receipts) parseReceipt(one)
      }),
    },
    {
      name: 'request to join',
      samples: [json({ ticket: ID }), json({ ticket: ID, later: 'a field of a later release' })],
      mutate: mutateText,
      run: accepts(decodeRequest),
    },
    {
      // With a right checksum, so that the changes reach the decoder.
      name: 'ticket',
      samples: [ticketBytes.subarray(4)],
      mutate: mutateBytes,
      run: accepts((input) => {
        const checksum = Buffer.alloc(4)
        checksum.writeUInt32BE(crc32(input))
        parseTicket(PREFIX + Buffer.concat([checksum, input]).toString('base64url'))
      }),
    },
  ]
}
