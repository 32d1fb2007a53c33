/** What the routes pass on between a caller and its daemon, and how they explain a wrong request. */
import assert from 'node:assert/strict'
import type { Daemon, EntryView } from '../../src/api/daemon.ts'
import { HearsayError } from '../../src/errors.ts'
import { collect, openControl, utf8, type Control } from '../support/control.ts'
import { entry, objectsOf, sibling, STAMP } from '../support/entry-views.ts'

const [key, name] = [utf8('k'), utf8('f')]
const expiresAt = Date.UTC(2100, 0)
const HASH = entry('k', sibling('', { kind: 'hash', size: 1, expiresAt }))
const SET = entry('k', sibling('', { kind: 'set', size: 1 }))
const STRING = entry('k', sibling('v'), sibling('', { kind: 'hash', size: 1 }))
const FIELD = { name, siblings: [sibling('new'), sibling('old')] }
const FOUND = { found: true, completeness: { state: 'complete' }, token: 'TOKEN', ...STAMP }
const ALL = 'GET /v1/openapi.json describes all requests'

const REFUSED: [request: string, status: number, message: string | RegExp][] = [
  ['GET /v1/keys/k?al=true', 400, 'unknown parameter al; did you mean all?'],
  ['PUT /v1/keys/k?wiat=1', 400, 'unknown parameter wiat; did you mean wait?'],
  ['DELETE /v1/keys/k?ttl=1', 400, 'unknown parameter ttl; known are wait, timeout'],
  ['POST /v1/batch?ttl=1', 400, 'unknown parameter ttl; known are wait, timeout'],
  ['POST /v1/batch', 400, 'there is no write in it'],
  ['POST /v1/write?wait=0', 400, 'wait: expected an integer from 1 to 4096, found 0'],
  ['PUT /v1/keys/k?expires-at=soon', 400, /^expires-at: expected an integer from 1 to/],
  ['GET /v1/keys?database=16', 400, 'database: expected an integer from 0 to 15, found 16'],
  ['GET /v1/keys?after=a&after=b', 400, 'after is given more than once; give it once'],
  [`GET /v1/keys?values=${'y'.repeat(60)}`, 400, /^values: expected true or false, found y{60}$/],
  [`GET /v1/keys?values=${'y'.repeat(61)}`, 400, /, found y{60}…$/],
  ['POST /v1/repair?peer=a&peer=b {"peer":{"a":1}}', 400, 'peer: expected one text, found {"a":1}'],
  [
    'POST /v1/removals {"decision":"approve","keys":1}',
    400,
    'unknown field keys; known are decision',
  ],
  ['POST /v1/allow {"ad":[]}', 400, 'unknown field ad; did you mean add?'],
  ['DELETE /v1/peers/', 400, 'peer: expected one text, found nothing'],
  ['POST /v1/allow {"force":false}', 400, 'force: expected true, found false'],
  ['POST /v1/allow {"add":{}}', 400, 'add: expected a list of texts that are not empty, found {}'],
  ['GET /v1/%6beyz/k', 404, `there is no /v1/%6beyz/k; ${ALL}`],
  ['GET /v1/status/more', 404, `there is no /v1/status/more; ${ALL}`],
  ['GET /v1/peers/far', 405, '/v1/peers/far does not accept GET; it accepts DELETE'],
  ['POST /v1/keys/k', 405, '/v1/keys/k does not accept POST; it accepts GET, HEAD, PUT, DELETE'],
  ['GET /v1/watch?prefx=%', 400, 'unknown parameter prefx; did you mean prefix?'],
  ['GET /v1/keys?limt=1', 400, 'unknown parameter limt; did you mean limit?'],
  ['PUT /v1/status', 405, '/v1/status does not accept PUT; it accepts GET'],
]

describe('control: routes', () => {
  let control: Control
  /** Each test sets the methods that it needs. */
  let daemon: Daemon
  before(async () => {
    control = await openControl()
    daemon = control.daemon
    daemon.kinds.parts = (_key, kind) => [kind === 'hash' ? FIELD : { ...FIELD, siblings: [] }]
    daemon.kinds.has = (_key, member) => Buffer.compare(member, name) === 0
    daemon.kinds.field = (_key, field) => (daemon.kinds.has(key, field) ? FIELD : undefined)
  })
  after(() => control.close())

  function show(view: EntryView): void {
    daemon.get = () => view
    daemon.scan = ({ after }) => (after === undefined ? [view] : [])
  }

  async function lines(request: string, headers = {}): Promise<unknown[]> {
    const [method = '', target = '', body = ''] = request.split(' ')
    return objectsOf(String((await control.raw(method, target, { body, headers })).body))
  }

  /** A method that fails, and has its arguments in the message. */
  function echo(...given: unknown[]): never {
    throw new HearsayError('BUSY', JSON.stringify(given))
  }
  const echoed = (...given: unknown[]) => [{ code: 'BUSY', message: JSON.stringify(given) }]

  for (const [request, status, message] of REFUSED) {
    it(`refuse ${request}`, async () => {
      const [method = '', target = '', body = ''] = request.split(' ')
      const answer = await control.raw(method, target, { body })
      const error = JSON.parse(String(answer.body)) as { code: string; message: string }
      if (typeof message === 'string') assert.equal(error.message, message)
      else assert.match(error.message, message)
      assert.deepEqual([answer.status, error.code], [status, 'BAD_REQUEST'])
    })
  }

  it('give a hash as its fields, and each field with its own headers', async () => {
    show(HASH)
    const { kinds } = control.client
    assert.deepEqual(await lines('GET /v1/keys/k'), [
      { field: 'f', siblingCount: 2, kind: 'register', value: 'new' },
    ])
    assert.deepEqual(await kinds.about(key), {
      ...FOUND,
      kind: 'hash',
      size: 1,
      expiresAt,
      siblingCount: 1,
      value: utf8(''),
    })
    assert.deepEqual(await kinds.field(key, name), {
      ...FOUND,
      kind: 'register',
      siblingCount: 2,
      value: utf8('new'),
    })
    assert.deepEqual((await control.client.getAll(key)).entry, HASH)
  })

  it('give a set as its members, and say whether it has one', async () => {
    show(SET)
    assert.deepEqual(await lines('GET /v1/keys/k?parts=members'), [{ member: 'f' }])
    const { headers, body } = await control.raw('GET', '/v1/keys/k?member=f')
    assert.deepEqual([headers.etag, headers['hearsay-kind'], String(body)], ['"TOKEN"', 'set', ''])
    assert.deepEqual(await lines('GET /v1/keys/k?member=x'), [
      { code: 'NOT_FOUND', message: 'the set does not have this member' },
    ])
  })

  it('name both kinds if a request is for another kind', async () => {
    for (const [view, query, found, wanted] of [
      [STRING, 'field=f', 'string', 'hash'],
      [STRING, 'parts=fields', 'string', 'hash'],
      [HASH, 'member=f', 'hash', 'set'],
      [HASH, 'parts=members', 'hash', 'set'],
    ] as const) {
      show(view)
      const message = `the key is a ${found}, and this is for a ${wanted}`
      assert.deepEqual(await lines(`GET /v1/keys/k?${query}`), [{ code: 'WRONG_KIND', message }])
    }
  })

  it('give the fields that a string hides if the caller asks for all', async () => {
    show(STRING)
    assert.deepEqual(await collect(await control.client.kinds.fieldsWithAll(key)), [FIELD])
  })

  it('list the kind of a key unless it is a string', async () => {
    const listed = { key, token: 'TOKEN', ...STAMP }
    show(HASH)
    assert.deepEqual(await collect(await control.client.list()), [
      { ...listed, siblingCount: 1, kind: 'hash', size: 1, expiresAt },
    ])
    show(STRING)
    assert.deepEqual(await collect(await control.client.list({ values: true })), [
      { ...listed, siblingCount: 2, value: utf8('v') },
    ])
  })

  it('say how complete the daemon is after a wait, not before', async () => {
    show(STRING)
    control.daemon.completenessNow = { state: 'syncing' }
    daemon.waits.arrival = async () => {
      control.daemon.completenessNow = { state: 'complete' }
      return 1
    }
    const { completeness } = await control.client.get(key, { after: 'TOKEN' })
    assert.deepEqual(completeness, { state: 'complete' })
  })

  it('pass on the prefix and the cursor of a watch, and its notices', async () => {
    daemon.watch = async function* (prefix, _signal, cursor = 'none') {
      yield { key: prefix, cursor }
      yield { key: utf8(''), notice: 'caught-up' }
    }
    assert.deepEqual(await collect(await control.client.watch(key, { after: 'C' })), [
      { key, cursor: 'C' },
      { key: utf8(''), notice: 'caught-up' },
    ])
  })

  it('wait for the last write of a batch that changed something', async () => {
    const nothing = { token: 'TOKEN', superseded: 0 }
    const done = [{ ...nothing, dot: STAMP.dot }, { ...nothing, dot: STAMP.dot }, nothing]
    daemon.write = () => Promise.resolve(done)
    daemon.waits.confirm = (of) => Promise.resolve([`has ${Buffer.from(of).toString()}`])
    const body = ['a', 'b', 'c'].map((one) => `{"op":"delete","key":"${one}"}\n`).join('')
    assert.deepEqual(
      await lines(`POST /v1/batch?wait=1 ${body}`),
      done.map((one, at) => ({ line: at + 1, written: { ...one, durableOn: ['has b'] } })),
    )
  })

  it('say who has confirmed a write, or that nobody has', async () => {
    const written = { token: 'TOKEN', superseded: 0, dot: STAMP.dot }
    daemon.write = () => Promise.resolve([written])
    daemon.waits.confirm = () => Promise.resolve(['far'])
    assert.deepEqual(await lines('PUT /v1/keys/k?wait=1'), [{ ...written, durableOn: ['far'] }])
    daemon.waits.confirm = () => Promise.resolve([])
    const message =
      'saved here, but only 0 of 1 peers confirmed it within 10000 ms; it will still reach the others by itself'
    assert.deepEqual(await lines('PUT /v1/keys/k?wait=1'), [{ code: 'TOO_FEW_PEERS', message }])
  })

  it('wait for convergence as long as the caller says, or by default', async () => {
    daemon.waits.converged = daemon.waits.convergedFleet = echo
    for (const [rest, timeoutMs] of [
      ['', 5000],
      ['?timeout=7', 7],
      ['/fleet', 15_000],
      ['/fleet?timeout=7', 7],
    ] as const) {
      assert.deepEqual(await lines(`GET /v1/converged${rest}`), echoed({ timeoutMs }))
    }
  })

  it('pass on each change of the allow list', async () => {
    daemon.membership.changeAllowList = echo
    const change = { add: ['a'], addLinked: true, remove: ['b'], force: true }
    assert.deepEqual(await lines(`POST /v1/allow ${JSON.stringify(change)}`), echoed(change))
    assert.deepEqual(await lines('DELETE /v1/allow'), echoed({ off: true }))
  })

  it('take the address of a peer as host and port, too', async () => {
    daemon.connect = echo
    assert.deepEqual(
      await lines('POST /v1/peers {"address":"127.0.0.1:4001"}'),
      echoed('/ip4/127.0.0.1/tcp/4001'),
    )
  })

  it('take as many peers as an allow list may have in one request', async () => {
    daemon.membership.changeAllowList = (change) => echo('add' in change && change.add?.length)
    const add = Array.from({ length: 4096 }, (_, i) => String(i).padEnd(52, 'x'))
    assert.deepEqual(await lines(`POST /v1/allow ${JSON.stringify({ add })}`), echoed(4096))
  })

  it('take an empty body with a content type as no body', async () => {
    assert.deepEqual(await lines('POST /v1/repair', { 'content-type': 'application/json' }), [
      { receipts: [] },
    ])
  })

  it('pass on a field that the description does not have', async () => {
    const hour = { ...daemon.lastHour(), more: 1 }
    daemon.lastHour = () => hour
    assert.deepEqual(await lines('GET /v1/last-hour'), [hour])
  })

  it('pass on the records of a snapshot unchanged, and then its manifest', async () => {
    const parts = await collect(daemon.snapshot())
    daemon.snapshot = async function* () {
      yield* parts
    }
    assert.deepEqual(await collect(await control.client.snapshot()), parts)
  })
})
