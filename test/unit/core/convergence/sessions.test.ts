/** A daemon serves a session only with all that the session has seen (S1 to S5). */
import assert from 'node:assert/strict'
import type { SessionOutcome } from '../../../../src/core/contract/query-results.ts'
import { SHORT_POSITION_BYTES } from '../../../../src/core/convergence/session-position.ts'
import { SESSION_WAITS_MAX } from '../../../../src/core/convergence/session-waits.ts'
import { binary, SimCluster } from '../../../harness/fleet.ts'
import type { FleetOptions, SimNode } from '../../../harness/fleet.ts'

const WITHIN_MS = 20_000

type Five = [SimNode, SimNode, SimNode, SimNode, SimNode]

describe('the position of a session', () => {
  let fleet: SimCluster
  const outcomes = new Map<number, SessionOutcome>()

  function start(nodes: number, options: Partial<FleetOptions> = {}, running = nodes): Five {
    fleet = new SimCluster({ seed: 1, nodes, ...options })
    fleet.observers.push({
      after(_node, _event, effects) {
        for (const one of effects)
          if (one.type === 'sessionAwaited') outcomes.set(one.id, one.outcome)
      },
    })
    outcomes.clear()
    fleet.startAll(fleet.nodes.slice(0, running))
    fleet.pass(10_000)
    return fleet.nodes as Five
  }

  const has = (node: SimNode, key: string): boolean =>
    node.live.replica.siblings(binary(key)).length > 0

  function put(node: SimNode, key: string, until = node): void {
    fleet.write(node, [{ op: 'put', key: binary(key), value: new Uint8Array(1) }])
    assert.ok(fleet.until(() => has(until, key), WITHIN_MS))
  }

  function request(node: SimNode, token: Uint8Array): number {
    const position = node.live.decodeSessionPosition(token)
    assert.ok(position)
    return fleet.ask(node, (id) => ({ type: 'session', id, position, withinMs: WITHIN_MS }))
  }

  function visit(node: SimNode, token: Uint8Array): SessionOutcome {
    const id = request(node, token)
    assert.ok(fleet.until(() => outcomes.has(id), WITHIN_MS + 1))
    return outcomes.get(id)!
  }

  const isServedAtOnce = (node: SimNode, token: Uint8Array): boolean =>
    outcomes.get(request(node, token))?.isReached === true

  function isolate(node: SimNode): void {
    for (const other of fleet.nodes) if (other !== node) fleet.partition(node, other)
  }

  it('is included at once by its issuer, also after a restart, and by a replica with the same data', () => {
    const [a, b, c] = start(3)
    put(a, 'k')
    fleet.pass(1_000)
    const token = a.live.sessionPosition()
    for (const node of [a, b, c]) isolate(node)
    put(a, 'later')
    assert.ok(isServedAtOnce(a, token) && isServedAtOnce(b, token))
    fleet.restart(a)
    assert.ok(isServedAtOnce(a, token))
  })

  it('is not included by its issuer after a crash has taken back what it showed', () => {
    const [a, b] = start(2)
    put(b, 'k', a)
    const token = a.live.sessionPosition()
    isolate(a)
    fleet.crash(a, 0)
    fleet.restart(a)
    assert.ok(!has(a, 'k'))
    put(a, 'as many changes as before')
    assert.equal(visit(a, token).isReached, false)
    fleet.heal()
    assert.ok(visit(a, token).isReached && has(a, 'k'))
  })

  it('is fetched from an issuer that is far away, although another member is down', () => {
    const [a, , , d, e] = start(5, { topology: (x, y) => Math.abs(x.index - y.index) === 1 })
    fleet.crash(e)
    fleet.pass(60_000)
    fleet.faults.gossipLoss = 1
    put(d, 'elsewhere')
    put(a, 'k')
    assert.ok(visit(d, a.live.sessionPosition()).isReached && has(d, 'k'))
  })

  it('outlives its issuer, unless that has seen the write of a member that is away too', () => {
    const [a, b, c] = start(3)
    put(a, 'own', b)
    fleet.partition(b, c)
    fleet.partition(a, b)
    put(c, 'k', a)
    const token = a.live.sessionPosition()
    fleet.crash(a)
    put(b, 'differs')
    fleet.pass(60_000)
    assert.deepEqual(visit(b, token), {
      isReached: false,
      issuer: a.id,
      lacksWrite: false,
      unconfirmed: [c.id],
    })
    fleet.heal()
    assert.ok(visit(b, token).isReached && has(b, 'k'))
  })

  it('needs an issuer that has lost the record of its latest write (seed 720000959)', () => {
    const [a, b] = start(2)
    isolate(a)
    put(a, 'k')
    const { watermarks } = a.live.replica
    watermarks.setState({ ...watermarks.state, isVerified: false, lastRun: undefined })
    const token = a.live.sessionPosition()
    assert.equal(visit(b, token).isReached, false)
    fleet.heal()
    assert.ok(visit(b, token).isReached && has(b, 'k'))
  })

  for (const isIssuerAway of [false, true])
    it(`is not included by a writer that has lost a write which its ${isIssuerAway ? 'absent' : 'present'} issuer has`, () => {
      const [a, b] = start(2)
      const backup = b.disk.image()
      put(b, 'k', a)
      fleet.pass(1_000)
      const token = a.live.sessionPosition()
      isolate(a)
      fleet.crash(b)
      b.disk.restore(backup)
      fleet.restart(b)
      if (isIssuerAway) return assert.equal(visit(b, token).isReached, false)
      for (const key of ['as many', 'changes']) put(b, key)
      fleet.heal()
      assert.ok(fleet.until(() => b.live.isGreeted(a.id), WITHIN_MS))
      assert.ok(visit(b, token).isReached && has(b, 'k'))
    })

  it('of a reader is included by a founder that has never met another member (seed 730000021)', () => {
    const [hub, reader] = start(1, { readers: 1 }, 2)
    const token = reader.live.sessionPosition()
    put(hub, 'later')
    assert.ok(visit(hub, token).isReached)
  })

  it('is not included without the writes of its issuer', () => {
    const [a, b] = start(2)
    isolate(a)
    put(a, 'k')
    assert.deepEqual(visit(b, a.live.sessionPosition()), {
      isReached: false,
      issuer: a.id,
      lacksWrite: true,
      unconfirmed: [],
    })
  })

  it('is not included without the write of a member that only its issuer knows', () => {
    const [a, b, newcomer] = start(3, {}, 2)
    isolate(b)
    fleet.restart(newcomer)
    fleet.pass(60_000)
    put(newcomer, 'k', a)
    // Otherwise its smaller number of dots would tell it.
    put(b, 'own')
    assert.equal(visit(b, a.live.sessionPosition()).isReached, false)
  })

  for (const [form, length] of [
    ['whole', undefined],
    ['short', SHORT_POSITION_BYTES],
  ] as const)
    it(`waits for an issuer that this daemon has not heard of yet, if it is ${form}`, () => {
      const [a, b, c, d] = start(4, {}, 2)
      for (const known of [a, b]) for (const newcomer of [c, d]) fleet.partition(known, newcomer)
      for (const newcomer of [c, d]) fleet.restart(newcomer)
      fleet.pass(10_000)
      put(d, 'k', c)
      const token = c.live.sessionPosition().subarray(0, length)
      assert.equal(visit(b, token).isReached, false)
      fleet.heal()
      assert.ok(visit(b, token).isReached && has(b, 'k'))
    })

  it('stands for later states too if it is open', () => {
    const [a, b] = start(2)
    const token = a.live.sessionPosition(true)
    isolate(a)
    put(a, 'k')
    assert.ok(isServedAtOnce(a, token))
    assert.equal(visit(b, token).isReached, false)
    fleet.heal()
    assert.ok(visit(b, token).isReached && has(b, 'k'))
  })

  it('is served beside more waits in vain than a daemon keeps', () => {
    const [a, b, lost] = start(3)
    isolate(lost)
    put(lost, 'never')
    const futile = lost.live.sessionPosition()
    fleet.crash(lost)
    fleet.pass(60_000)
    for (let count = 0; count < SESSION_WAITS_MAX; count++) request(b, futile)
    fleet.faults.gossipLoss = 1
    put(a, 'k')
    assert.ok(visit(b, a.live.sessionPosition()).isReached && has(b, 'k'))
  })
})
