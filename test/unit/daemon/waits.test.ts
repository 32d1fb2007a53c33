/** Requests that wait for other daemons. A fake core answers the queries. */
import assert from 'node:assert/strict'
import type { AwaitedWrite } from '../../../src/core/contract/query-results.ts'
import type { CoreResponse, CoreRequest } from '../../../src/core/contract/core-requests.ts'
import { AWAITED_DOTS_MAX } from '../../../src/core/convergence/write-confirmations.ts'
import type { CoreDriver } from '../../../src/daemon/engine/core-driver.ts'
import { encodeToken } from '../../../src/daemon/data/token.ts'
import { ReplicationWaiter } from '../../../src/daemon/data/replication-waiter.ts'
import type { DotView, Member, Written } from '../../../src/api/daemon.ts'
import { toHex } from '../../../src/core/dots/bytes.ts'
import { utf8 } from '../../harness/control.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'

const KEY = utf8('k')
const ACTOR = 'a'.repeat(16)
const dot = (counter: number) => ({ actor: ACTOR, counter })
const view = (counter: number): DotView => ({ actor: toHex(ACTOR), counter })

const member = (peer: string, state: Member['state']): Member => ({ peer, state, addresses: [] })

interface WaitsFixture {
  waits: ReplicationWaiter
  asked: CoreRequest[]
}

function world(
  answer: (question: CoreRequest) => object,
  {
    away = [] as string[],
    far = [] as string[],
    silent = [] as string[],
    expectsPeers = false,
  } = {},
): WaitsFixture {
  const asked: CoreRequest[] = []
  const submitQuery = (question: CoreRequest): Promise<CoreResponse> => {
    asked.push(question)
    return Promise.resolve(answer(question) as CoreResponse)
  }
  const waits = new ReplicationWaiter({
    driver: () => ({ submitQuery }) as unknown as CoreDriver,
    members: () => [
      ...away.map((peer) => member(peer, 'away')),
      ...far.map((peer) => member(peer, 'known')),
    ],
    expectsPeers: () => expectsPeers,
    silent: () => silent.map((peer) => ({ ...member(peer, 'away'), name: 'hub' })),
  })
  return { waits, asked }
}

describe('a read with bounded staleness', () => {
  const options = { staleMs: 100, timeoutMs: 7 }

  it('reports the maximum age of the data', async () => {
    const { waits, asked } = world(() => ({
      peers: [
        { peer: 'b', ageMs: 99.5 },
        { peer: 'c', ageMs: 3 },
      ],
    }))
    assert.deepEqual(await waits.freshen(options), { ageMs: 100 })
    assert.deepEqual(asked, [{ type: 'fresh', staleMs: 100, withinMs: 7 }])
    assert.deepEqual(await world(() => ({ peers: [] })).waits.freshen(options), { ageMs: 0 })
  })

  const refusal = async (peers: object[], known: Parameters<typeof world>[1]): Promise<string> => {
    const error = await world(() => ({ peers }), known)
      .waits.freshen(options)
      .catch((thrown: unknown) => thrown)
    assert.ok(
      error instanceof Error && 'code' in error && error.code === 'TOO_STALE',
      String(error),
    )
    return error.message
  }

  it('is rejected with a message that says for each peer why the data may be stale', async () => {
    const peers = [{ peer: 'b', ageMs: 100.5 }, { peer: 'c' }, { peer: 'd', ageMs: 1 }]
    assert.equal(
      await refusal(peers, { away: ['e'] }),
      'the data here may be older than 100 ms: b was last compared 101 ms ago; ' +
        'c has not been compared yet; e is not connected; if e will not return: "hearsay remove e"',
    )
    assert.match(
      await refusal([], { expectsPeers: true }),
      /: no peer is connected, although some are configured or known; "hearsay doctor" says/,
    )
  })

  it('fails if no peer is connected, and the error names the members that went silent', async () => {
    const known = { silent: ['b'], expectsPeers: true }
    assert.match(await refusal([], known), /ms: hub \(b\) fell silent; if .*remove --away 0s"$/)
    const { waits } = world(() => ({ peers: [{ peer: 'c', ageMs: 1 }] }), known)
    assert.deepEqual(await waits.freshen(options), { ageMs: 1 })
  })

  it('needs all known peers to be connected', async () => {
    const peers = [{ peer: 'b', ageMs: 100 }]
    const { waits } = world(() => ({ peers }), { expectsPeers: true })
    assert.deepEqual(await waits.freshen(options), { ageMs: 100 })
    const away = ['c', 'd', 'e', 'f', 'g', 'h']
    assert.match(await refusal(peers, { away }), /ms: c is not connected; .*; and 1 more; if/)
  })

  it('is rejected with a message that lists at most five peers', async () => {
    const peers = Array.from({ length: 8 }, (_, i) => ({ peer: `p${i}` }))
    assert.match(await refusal(peers, {}), /p4 has not been compared yet; and 3 more$/)
  })
})

describe('bounded staleness with indirectly connected members:', () => {
  const time = useStoppedTime()
  const options = { staleMs: 1_000, timeoutMs: 50 }

  function behindHub(echo: object) {
    const result = {
      converged: true,
      count: 3,
      members: ['me', 'hub', 'far'],
      laggards: [],
      ...echo,
    }
    const { waits, asked } = world(() => ({ peers: [{ peer: 'hub', ageMs: 0 }], result }), {
      far: ['far'],
    })
    return { waits, echoes: () => asked.filter(({ type }) => type === 'fleetConverged').length }
  }

  it('reads reuse a recent cluster-wide convergence check', async () => {
    const { waits, echoes } = behindHub({})
    await Promise.all([waits.freshen(options), waits.freshen(options)])
    time.tick(1_000)
    assert.deepEqual([await waits.freshen(options), echoes()], [{ ageMs: 1_000 }, 1])
    time.tick(1)
    assert.deepEqual([await waits.freshen(options), echoes()], [{ ageMs: 0 }, 2])
  })

  it('a read repeats the cluster-wide convergence check after the machine was suspended', async () => {
    const { waits, echoes } = behindHub({})
    await waits.freshen(options)
    time.tick(1)
    time.setWallClock(Date.now() + 60_000)
    await waits.freshen(options)
    assert.equal(echoes(), 2)
  })

  it('a read repeats a check that failed because a link changed, a few times', async () => {
    const lost = { converged: false, laggards: [{ peer: 'far', why: 'link-lost' }] }
    const good = { converged: true, count: 3, members: ['me', 'hub', 'far'], laggards: [] }
    const results: object[] = [lost, lost, good]
    const { waits } = world(
      ({ type }) =>
        type === 'fresh' ? { peers: [{ peer: 'hub', ageMs: 0 }] } : { result: results.shift() },
      { far: ['far'] },
    )
    assert.deepEqual(await waits.freshen(options), { ageMs: 0 })
    const flapping = behindHub(lost)
    await assert.rejects(flapping.waits.freshen(options), /far did not confirm \(link-lost\)$/)
    assert.equal(flapping.echoes(), 4)
  })

  it('a read fails with an error that names any unreachable or unresponsive member', async () => {
    const unreached = behindHub({ count: 2, members: ['me', 'hub'] })
    await assert.rejects(unreached.waits.freshen(options), /ms: far is not connected$/)
    const silent = behindHub({ converged: false, laggards: [{ peer: 'far', why: 'no-answer' }] })
    await assert.rejects(silent.waits.freshen(options), /ms: far did not confirm \(no-answer\)$/)
  })
})

describe('a read with a version token', () => {
  const token = encodeToken('k', [dot(1)], { made: dot(3), gone: [dot(2)] })

  it('waits for every write and removal in the token', async () => {
    const { waits, asked } = world(() => ({ missing: 0 }))
    await waits.arrival(KEY, token, { timeoutMs: 7 })
    const target = { dots: [dot(3), dot(1)], gone: [dot(2)] }
    assert.deepEqual(asked, [{ type: 'await', target, withinMs: 7 }])
  })

  it('reports on timeout how many of the awaited changes are still missing', async () => {
    const late = world(() => ({ missing: 2 })).waits.arrival(KEY, token, { timeoutMs: 7 })
    await assert.rejects(late, {
      code: 'NOT_HERE_YET',
      message: /^2 of the 3 changes .* within 7 ms/,
    })
  })
})

describe('a write that waits for replication', () => {
  const time = useStoppedTime()
  const options = { peers: 1, timeoutMs: 1_000 }
  const targetsOf = (asked: CoreRequest[]): AwaitedWrite[] =>
    asked.map((question) => ('target' in question ? question.target : assert.fail(question.type)))

  it('is confirmed by the peers that have persisted the write and its removals', async () => {
    const { waits, asked } = world(() => ({ peers: ['b'] }))
    const token = encodeToken('k', [], { made: dot(3), gone: [dot(2)] })
    const written: Written = { dot: view(3), token, superseded: 1 }
    assert.deepEqual(await waits.confirm(KEY, written, options), ['b'])
    assert.deepEqual(targetsOf(asked), [{ dots: [dot(3)], gone: [dot(2)] }])
  })

  it('waits for no peer if nothing was written', async () => {
    const { waits, asked } = world(() => assert.fail('a question'))
    assert.deepEqual(await waits.confirm(KEY, { token: '', superseded: 0 }, options), [])
    assert.deepEqual(asked, [])
  })

  it('splits a long list of dots into several queries, and a peer must confirm every query', async () => {
    const dots = Array.from({ length: AWAITED_DOTS_MAX }, (_, i) => dot(i + 1))
    const written: Written = { dot: view(1), token: '', superseded: 0 }
    // One peer has saved each half first, and the other one later.
    const { waits, asked } = world((question) => {
      assert.ok(question.type === 'confirm')
      time.tick(100)
      const isFirst = question.target.dots[0]?.counter === 1
      return { peers: (isFirst ? ['b', 'c'] : ['c', 'b']).slice(0, question.peers) }
    })
    waits.rememberDotsToConfirm(written, { dots, gone: [] })
    assert.deepEqual((await waits.confirm(KEY, written, options)).sort(), ['b', 'c'])
    const limits = asked.map((question) => 'withinMs' in question && question.withinMs)
    assert.deepEqual(limits, [1_000, 1_000, 800, 800], 'later questions get the rest of the time')
    const targets = targetsOf(asked)
    assert.deepEqual(
      targets.slice(0, 2).flatMap((target) => target.dots),
      dots,
    )
    for (const target of targets)
      assert.ok(target.dots.length + target.gone.length <= AWAITED_DOTS_MAX)
  })

  it('returns the peers that have confirmed so far on timeout', async () => {
    const { waits } = world(() => ({ peers: ['b'] }))
    const written: Written = { dot: view(3), token: encodeToken('k', [dot(3)]), superseded: 0 }
    assert.deepEqual(await waits.confirm(KEY, written, { ...options, peers: 2 }), ['b'])
  })

  it('waits until a peer has removed every overwritten value, even if there are hundreds', async () => {
    const { waits, asked } = world(() => ({ peers: ['b'] }))
    const gone = Array.from({ length: 257 }, (_, i) => dot(i + 1))
    const written: Written = {
      dot: view(300),
      token: encodeToken('k', [], { made: dot(300), gone }),
      superseded: 257,
    }
    waits.rememberDotsToConfirm(written, { dots: [dot(300)], gone })
    await waits.confirm(KEY, written, options)
    assert.deepEqual(
      targetsOf(asked).flatMap((target) => target.gone),
      gone,
    )
  })
})
