/** What a failed attempt to connect or to listen means: programs and alerts go by its kind, people by its words. */
import assert from 'node:assert/strict'
import { classifyDialError, listenFailedError } from '../../../src/net/connect/connect-errors.ts'

const refused = Object.assign(new Error('connect ECONNREFUSED 10.0.0.5:4001'))
const elsewhere = new Error('The remote peer does not match expected remote identity')
const wrongKeyError = new Error('could not negotiate /noise/hearsay/1234')

describe('a failed dial', () => {
  const cases: [what: string, error: unknown, kind: string, reason: RegExp][] = [
    ['nobody listens', refused, 'unreachable', /nothing listens there/],
    ['the network keys differ', wrongKeyError, 'network-key', /another network key/],
    [
      'the allow list blocks the peer',
      new Error('blocked by gater'),
      'refused',
      /"hearsay allow add"/,
    ],
    ['the peer hangs up', new Error('read ECONNRESET'), 'refused', /closed the connection/],
    ['it times out', new Error('The operation was aborted'), 'unreachable', /no answer/],
    [
      'two addresses fail, with a peer id mismatch and a connection reset',
      new AggregateError([elsewhere, new Error('read ECONNRESET')]),
      'refused',
      /closed the connection/,
    ],
    [
      'the address is link-local',
      new Error('connect EINVAL fe80::6:4001'),
      'unreachable',
      /needs a zone/,
    ],
    ['a firewall rejects it', new Error('connect EPERM 10.0.0.5:4001'), 'unreachable', /firewall/],
    ['the error is unknown', new Error('a riddle'), 'unreachable', /^Error: a riddle$/],
    [
      'a key mismatch is the nested cause of the error',
      new Error('it failed', { cause: wrongKeyError }),
      'network-key',
      /key/,
    ],
    [
      'two addresses fail, with a peer id mismatch and a closed port',
      new AggregateError([elsewhere, refused]),
      'unreachable',
      /nothing listens/,
    ],
    [
      'every address reaches the wrong peer',
      new AggregateError([elsewhere]),
      'unreachable',
      /another peer answers there/,
    ],
  ]
  for (const [what, error, kind, reason] of cases) {
    it(`is classified as "${kind}" if ${what}`, () => {
      const failure = classifyDialError(error)
      assert.equal(failure.kind, kind)
      assert.match(failure.reason, reason)
    })
  }
})

describe('a failed attempt to listen', () => {
  const [good, bad] = ['/ip4/127.0.0.1/tcp/1', '/ip4/10.0.0.5/tcp/4001']
  for (const [code, words] of [
    ['EADDRINUSE', /the port is in use/],
    ['EADDRNOTAVAIL', /does not have that address/],
    ['EACCES', /Ports below 1024/],
    ['EFOO', /EFOO/],
  ] as const) {
    it(`reports the address and the cause for the error code ${code}`, () => {
      const { code: found, message } = listenFailedError(
        [good, bad],
        new Error(`${bad}: listen ${code}`),
      )
      assert.equal(found, 'LISTEN_FAILED')
      assert.match(message, words)
      assert.ok(message.startsWith(`cannot listen on ${bad}: `), message)
    })
  }

  it('blames a missing IPv6 zone only for a link-local address', () => {
    const causeOf = (address: string): string =>
      listenFailedError([address], new Error(`${address}: listen EINVAL`)).message
    assert.match(causeOf('/ip6/fe80::5/tcp/4001'), /needs a zone/)
    assert.doesNotMatch(causeOf(bad), /zone/)
  })

  it('reports every listen address if the underlying error does not say which address failed', () => {
    const { message } = listenFailedError([good, bad], new Error('a riddle'))
    assert.equal(message, `cannot listen on ${good}, ${bad}: a riddle`)
  })
})
