import assert from 'node:assert/strict'
import { Paths } from '../../../src/net/policy/paths.ts'
import type { PathInterest, Probe } from '../../../src/net/policy/paths.ts'

const MINUTE_MS = 60_000

function watching(...interests: (Partial<PathInterest> & { address: string })[]): Paths {
  const paths = new Paths({ probeDueAt: () => -Infinity })
  const usual = { intervalMs: 500, isUrgent: true, roundTripMs: 1 }
  paths.watch(
    interests.map((one) => ({ ...usual, ...one })),
    0,
  )
  return paths
}

/** The probes of a minute in which nothing answers. */
function probeInVain(paths: Paths): Probe[] {
  const probes: Probe[] = []
  while (paths.nextProbeAt() <= MINUTE_MS) {
    const probe = paths.takeProbe(paths.nextProbeAt())!
    paths.onSilence(probe)
    probes.push(probe)
  }
  return probes
}

describe('the probes of paths', () => {
  it('reach a bootstrap address although former neighbours are gone for good', () => {
    const gone = ['a', 'b', 'c'].map((address) => ({ address }))
    const probes = probeInVain(watching(...gone, { address: 'hub', isUrgent: false }))
    const share = probes.filter(({ address }) => address === 'hub').length / probes.length
    assert.ok(share > 0.2 && share < 0.3, `a share of ${share}`)
  })

  it('sometimes use the long timeout if the round trip is unknown, but not while an urgent path is down', () => {
    const waits = (paths: Paths): boolean =>
      probeInVain(paths).some(({ timeoutMs }) => timeoutMs > 3_000)
    const distant = { address: 'distant', isUrgent: false, roundTripMs: undefined }
    assert.equal(waits(watching(distant, { address: 'hub' })), false)
    const paths = watching(distant, { address: 'hub' })
    paths.onAnswer('hub', 0)
    assert.equal(waits(paths), true)
  })

  it('do not take one lost SYN for an outage, if the next is answered', () => {
    const paths = watching({ address: 'hub' })
    const lost = paths.takeProbe(1_000)!
    paths.onAnswer('hub', 1_501)
    paths.onSilence(lost)
    assert.equal(paths.stateOf('hub'), 'up')
  })

  it('mark a path as down if a refusal follows the answer of a distant peer', () => {
    const paths = watching({ address: 'hub', roundTripMs: 3_000 })
    paths.onAnswer('hub', 3_500)
    paths.onRefusal('hub')
    assert.equal(paths.stateOf('hub'), 'down')
  })

  it('begin at once on a new network, whatever the budget', () => {
    const paths = watching({ address: 'hub', roundTripMs: 3_000 })
    paths.takeProbe(1_000)
    paths.restart()
    assert.equal(paths.takeProbe(1_001)?.address, 'hub')
  })
})
