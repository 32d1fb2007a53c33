/** What the routes pass on between a caller and its daemon, and how they explain a wrong request. */
import assert from 'node:assert/strict'
import type { Completeness, EntryView, Operation, SnapshotPart } from '../../../src/api/daemon.ts'
import { HearsayError } from '../../../src/errors.ts'
import { blind, collect, plain, utf8 } from '../../harness/control.ts'
import { clear, describeEachMap, describeOneMap } from '../../harness/each-map.ts'
import type { ServedMap } from '../../harness/each-map.ts'
import { objectsOf, sibling, STAMP } from '../../harness/entry-views.ts'
import { useReplacements } from '../../harness/replacements.ts'
import type { ReplaceTyped } from '../../harness/replacements.ts'

const [key, name] = [utf8('k'), utf8('f')]
const expiresAt = Date.UTC(2100, 0)
const HASH: Operation[] = [
  { op: 'hset', key, field: name, value: utf8('old') },
  { op: 'hset', key, field: name, value: utf8('new'), beside: true },
  { op: 'expire', key, expiresAt },
]
const SET: Operation[] = [{ op: 'sadd', key, member: name }]
const STRING: Operation[] = ['hidden', 'v'].map((text) => ({
  op: 'put',
  key,
  value: utf8(text),
  ...blind(key),
}))
const ALL = 'GET /v1/openapi.json describes all requests'

const REFUSED: [what: string, request: string, status: number, message: string | RegExp][] = [
  [
    'a misspelt parameter of a read',
    'GET /v1/keys/k?al=true',
    400,
    'unknown parameter al; did you mean all?',
  ],
  [
    'a misspelt parameter of a write',
    'PUT /v1/keys/k?wiat=1',
    400,
    'unknown parameter wiat; did you mean wait?',
  ],
  [
    'a TTL on a delete',
    'DELETE /v1/keys/k?ttl=1',
    400,
    'unknown parameter ttl; known are wait, timeout',
  ],
  [
    'a TTL on a batch',
    'POST /v1/batch?ttl=1',
    400,
    'unknown parameter ttl; known are wait, timeout',
  ],
  ['an empty batch', 'POST /v1/batch', 400, 'there is no write in it'],
  [
    'a wait for zero peers',
    'POST /v1/write?wait=0',
    400,
    'wait: expected an integer from 1 to 4096, found 0',
  ],
  [
    'a non-numeric expiry time',
    'PUT /v1/keys/k?expires-at=soon',
    400,
    /^expires-at: expected an integer from 1 to/,
  ],
  [
    'a database number out of range',
    'GET /v1/keys?database=16',
    400,
    'database: expected an integer from 0 to 15, found 16',
  ],
  [
    'a repeated parameter',
    'GET /v1/keys?after=a&after=b',
    400,
    'after is given more than once; give it once',
  ],
  [
    'an invalid parameter value, and quote it in full up to 60 characters',
    `GET /v1/keys?values=${'y'.repeat(60)}`,
    400,
    /^values: expected true or false, found y{60}$/,
  ],
  [
    'an invalid parameter value, and truncate it after 60 characters',
    `GET /v1/keys?values=${'y'.repeat(61)}`,
    400,
    /, found y{60}…$/,
  ],
  [
    'an object in place of a string',
    'POST /v1/repair?peer=a&peer=b {"peer":{"a":1}}',
    400,
    'peer: expected one text, found {"a":1}',
  ],
  [
    'an unknown body field',
    'POST /v1/removals {"decision":"approve","keys":1}',
    400,
    'unknown field keys; known are decision',
  ],
  ['a misspelt body field', 'POST /v1/allow {"ad":[]}', 400, 'unknown field ad; did you mean add?'],
  [
    'a producer id with a space',
    'POST /v1/append?prefix=p/&producer=a%20b&sequence=1 value',
    400,
    'producer: expected a text that matches ^[\\w-]{1,64}$, found a b',
  ],
  ['an empty peer id', 'DELETE /v1/peers/', 400, 'peer: expected one text, found nothing'],
  [
    '"force": false in POST /v1/allow',
    'POST /v1/allow {"force":false}',
    400,
    'force: expected true, found false',
  ],
  [
    'an object in place of a list',
    'POST /v1/allow {"add":{}}',
    400,
    'add: expected a list of texts that are not empty, found {}',
  ],
  ['an unknown percent-encoded path', 'GET /v1/%6beyz/k', 404, `there is no /v1/%6beyz/k; ${ALL}`],
  ['an extra path segment', 'GET /v1/status/more', 404, `there is no /v1/status/more; ${ALL}`],
  [
    'GET /v1/peers/ID',
    'GET /v1/peers/far',
    405,
    '/v1/peers/far does not accept GET; it accepts DELETE',
  ],
  [
    'POST /v1/keys/KEY',
    'POST /v1/keys/k',
    405,
    '/v1/keys/k does not accept POST; it accepts GET, HEAD, PUT, DELETE',
  ],
  [
    'a misspelt parameter, and name the typo even if the value is malformed too',
    'GET /v1/watch?prefx=%',
    400,
    'unknown parameter prefx; did you mean prefix?',
  ],
  [
    'a misspelt parameter of a listing',
    'GET /v1/keys?limt=1',
    400,
    'unknown parameter limt; did you mean limit?',
  ],
  ['PUT /v1/status', 'PUT /v1/status', 405, '/v1/status does not accept PUT; it accepts GET'],
]

function stampOf({ siblings }: Pick<EntryView, 'siblings'>) {
  const { dot, time, writer } = siblings[0]!
  return { dot, time, writer }
}

const linesAt =
  (control: ServedMap) =>
  async (request: string, headers = {}): Promise<unknown[]> => {
    const [method = '', target = '', body = ''] = request.split(' ')
    return objectsOf(String((await control.raw(method, target, { body, headers })).body))
  }

describeEachMap('control API: routes', (control) => {
  const replace: ReplaceTyped = useReplacements()
  const lines = linesAt(control)

  /** Replaces all keys. Returns the entry as the map itself has it. */
  async function hold(writes: Operation[]) {
    await clear(control)
    for (const write of writes) await control.map.write([write])
    return control.map.get(key)!
  }

  for (const [what, request, status, message] of REFUSED) {
    it(`respond with ${status} to ${what}`, async () => {
      const [method = '', target = '', body = ''] = request.split(' ')
      const answer = await control.raw(method, target, { body })
      const error = JSON.parse(String(answer.body)) as { code: string; message: string }
      if (typeof message === 'string') assert.equal(error.message, message)
      else assert.match(error.message, message)
      assert.deepEqual([answer.status, error.code], [status, 'BAD_REQUEST'])
    })
  }

  it('list the fields of a hash, and return a single field with its metadata', async () => {
    const held = await hold(HASH)
    const found = { found: true, completeness: { state: 'complete' }, token: held.token }
    const { kinds } = control.client
    assert.deepEqual(await lines('GET /v1/keys/k'), [
      { field: 'f', siblingCount: 2, kind: 'register', value: 'new' },
    ])
    assert.deepEqual(await kinds.about(key), {
      ...found,
      ...stampOf(held),
      kind: 'hash',
      size: 1,
      expiresAt,
      siblingCount: 1,
      value: utf8(''),
    })
    assert.deepEqual(await kinds.field(key, name), {
      ...found,
      ...stampOf(control.map.kinds.field(key, name)!),
      kind: 'register',
      siblingCount: 2,
      value: utf8('new'),
    })
    assert.deepEqual(plain((await control.client.getAll(key)).entry), plain(held))
  })

  it('return a set as its members, and answer membership queries', async () => {
    const { token } = await hold(SET)
    assert.deepEqual(await lines('GET /v1/keys/k?parts=members'), [{ member: 'f' }])
    const { headers, body } = await control.raw('GET', '/v1/keys/k?member=f')
    assert.deepEqual(
      [headers.etag, headers['hearsay-kind'], String(body)],
      [`"${token}"`, 'set', ''],
    )
    assert.deepEqual(await lines('GET /v1/keys/k?member=x'), [
      { code: 'NOT_FOUND', message: 'the set does not have this member' },
    ])
  })

  it('name both types in a wrong-type error', async () => {
    for (const [writes, query, found, wanted] of [
      [STRING, 'field=f', 'string', 'hash'],
      [STRING, 'parts=fields', 'string', 'hash'],
      [HASH, 'member=f', 'hash', 'set'],
      [HASH, 'parts=members', 'hash', 'set'],
    ] as const) {
      await hold(writes)
      const message = `the key is a ${found}, and this is for a ${wanted}`
      assert.deepEqual(await lines(`GET /v1/keys/k?${query}`), [{ code: 'WRONG_KIND', message }])
    }
  })

  it('return hash fields hidden by a concurrent string write if the caller requests all values', async () => {
    const hash = await hold(HASH)
    // Only concurrent writes on two daemons give a key both kinds.
    replace(control.map, 'get', () => ({ ...hash, siblings: [sibling('v'), ...hash.siblings] }))
    const fields = await collect(await control.client.kinds.fieldsWithAll(key))
    assert.deepEqual(plain(fields), plain([control.map.kinds.field(key, name)]))
    assert.deepEqual(plain(fields[0]?.siblings.map(({ value }) => value)), ['new', 'old'])
  })

  it('include the type of each non-string key in a listing', async () => {
    const listed = (held: EntryView) => ({ key, token: held.token, ...stampOf(held) })
    const hash = listed(await hold(HASH))
    assert.deepEqual(await collect(await control.client.list()), [
      { ...hash, siblingCount: 1, kind: 'hash', size: 1, expiresAt },
    ])
    const string = listed(await hold(STRING))
    assert.deepEqual(await collect(await control.client.list({ values: true })), [
      { ...string, siblingCount: 2, value: utf8('v') },
    ])
  })

  it('stream the records of a snapshot unchanged, and then its manifest', async () => {
    await hold(HASH)
    const parts = await collect(control.map.snapshot())
    replace(control.map, 'snapshot', async function* () {
      yield* parts
    })
    const flat = (all: SnapshotPart[]) =>
      plain(all.flatMap((part): unknown[] => ('records' in part ? part.records : [part])))
    assert.deepEqual(flat(await collect(await control.client.snapshot())), flat(parts))
  })
})

describeOneMap('control API: routes with a stubbed daemon', (control) => {
  const replace: ReplaceTyped = useReplacements()
  const lines = linesAt(control)

  /** A method that fails, and has its arguments in the message. */
  function echo(...given: unknown[]): never {
    throw new HearsayError('BUSY', JSON.stringify(given))
  }
  const echoed = (...given: unknown[]) => [{ code: 'BUSY', message: JSON.stringify(given) }]

  it('report the sync state at the end of a blocking read, not at its start', async () => {
    await control.map.put(key, utf8('v'))
    let now: Completeness = { state: 'syncing' }
    replace(control.map, 'completeness', () => now)
    replace(control.map.waits, 'arrival', async () => {
      now = { state: 'complete' }
      return 1
    })
    const { completeness } = await control.client.get(key, { after: 'TOKEN' })
    assert.deepEqual(completeness, { state: 'complete' })
  })

  it('pass the staleness bound on to the daemon', async () => {
    replace(control.map.waits, 'freshen', echo)
    assert.deepEqual(
      await lines('GET /v1/keys/k?max-staleness=499&timeout=7'),
      echoed({ staleMs: 499, timeoutMs: 7 }),
    )
  })

  it('pass the prefix and cursor of a watch to the daemon, and relay its "caught-up" event', async () => {
    replace(control.map, 'watch', async function* (prefix, _signal, cursor = 'none') {
      yield { key: prefix, cursor }
      yield { key: utf8(''), notice: 'caught-up' }
    })
    assert.deepEqual(await collect(await control.client.watch(key, { after: 'C' })), [
      { key, cursor: 'C' },
      { key: utf8(''), notice: 'caught-up' },
    ])
  })

  it('wait for peers to acknowledge the last write of a batch, ignoring no-op writes', async () => {
    const nothing = { token: 'TOKEN', superseded: 0 }
    const done = [{ ...nothing, dot: STAMP.dot }, { ...nothing, dot: STAMP.dot }, nothing]
    replace(control.map, 'write', () => Promise.resolve(done))
    replace(control.map.waits, 'confirm', (of) =>
      Promise.resolve([`has ${Buffer.from(of).toString()}`]),
    )
    const body = ['a', 'b', 'c'].map((one) => `{"op":"delete","key":"${one}"}\n`).join('')
    assert.deepEqual(
      await lines(`POST /v1/batch?wait=1 ${body}`),
      done.map((one, at) => ({ line: at + 1, written: { ...one, durableOn: ['has b'] } })),
    )
  })

  it('report which peers acknowledged a write, or that none did', async () => {
    const written = { token: 'TOKEN', superseded: 0, dot: STAMP.dot }
    replace(control.map, 'write', () => Promise.resolve([written]))
    replace(control.map.waits, 'confirm', () => Promise.resolve(['far']))
    assert.deepEqual(await lines('PUT /v1/keys/k?wait=1'), [{ ...written, durableOn: ['far'] }])
    replace(control.map.waits, 'confirm', () => Promise.resolve([]))
    const message =
      'saved here, but only 0 of 1 peers confirmed it within 10000 ms; it will still reach the others by itself'
    assert.deepEqual(await lines('PUT /v1/keys/k?wait=1'), [{ code: 'TOO_FEW_PEERS', message }])
  })

  it("pass the caller's timeout, or the default, to a wait for convergence", async () => {
    replace(control.map.waits, 'converged', echo)
    replace(control.map.waits, 'convergedFleet', echo)
    for (const [rest, timeoutMs] of [
      ['', 5000],
      ['?timeout=7', 7],
      ['/fleet', 15_000],
      ['/fleet?timeout=7', 7],
    ] as const) {
      assert.deepEqual(await lines(`GET /v1/converged${rest}`), echoed({ timeoutMs }))
    }
  })

  it('pass each change of the allow list on to the daemon', async () => {
    replace(control.daemon.membership, 'changeAllowList', echo)
    const change = { add: ['a'], addLinked: true, remove: ['b'], force: true }
    assert.deepEqual(await lines(`POST /v1/allow ${JSON.stringify(change)}`), echoed(change))
    assert.deepEqual(await lines('DELETE /v1/allow'), echoed({ off: true }))
  })

  it('also accept a peer address as host and port', async () => {
    replace(control.daemon, 'connect', echo)
    assert.deepEqual(
      await lines('POST /v1/peers {"address":"127.0.0.1:4001"}'),
      echoed('/ip4/127.0.0.1/tcp/4001'),
    )
  })

  it('accept an allow list of the maximum size in one request', async () => {
    replace(control.daemon.membership, 'changeAllowList', (change) =>
      echo('add' in change && change.add?.length),
    )
    const add = Array.from({ length: 4096 }, (_, i) => String(i).padEnd(52, 'x'))
    assert.deepEqual(await lines(`POST /v1/allow ${JSON.stringify({ add })}`), echoed(4096))
  })

  it('treat an empty body with a content type as no body', async () => {
    assert.deepEqual(await lines('POST /v1/repair', { 'content-type': 'application/json' }), [
      { receipts: [] },
    ])
  })

  it('pass through a response field that the schema lacks', async () => {
    const hour = { ...control.daemon.lastHour(), more: 1 }
    replace(control.daemon, 'lastHour', () => hour)
    assert.deepEqual(await lines('GET /v1/last-hour'), [hour])
  })
})
