/** The targets of a member with the dialler that serves them, on a network where probes find nothing new. */
import { KnownNames } from '../../../src/net/connect/known-names.ts'
import { Dialler, REAL_ENVIRONMENT } from '../../../src/net/dial/dialler.ts'
import { MemberTargets } from '../../../src/net/policy/member-targets.ts'
import type { MemberTargetsDeps } from '../../../src/net/policy/member-targets.ts'
import { pathOf } from '../../../src/net/policy/targets.ts'

export interface MemberDiallerDeps extends Omit<MemberTargetsDeps, 'changed' | 'now' | 'random'> {
  dial: (addresses: string[]) => Promise<string>
  /** Where nothing accepts the socket of a dial or a probe. The address has no peer id. */
  isSilent?: (address: string) => boolean
}

export type MemberDialler = MemberTargets & { stop(): void }

const HEALTHY = {
  upAt: 0,
  fedAt: -Infinity,
  roundTripMs: 1,
  unansweredSince: undefined,
  patienceMs: 0,
  isSpared: true,
}

export function startMemberDialler(bootstrap: string[], deps: MemberDiallerDeps): MemberDialler {
  const isSilent = (address: string): boolean => deps.isSilent?.(pathOf(address)) === true
  const changed = (): void => dialler.onTargetsChanged()
  const targets = new MemberTargets(bootstrap, { ...deps, ...REAL_ENVIRONMENT, changed })
  const dialler: Dialler = new Dialler(
    targets,
    { ...deps.tuning, isMetered: false },
    {
      dial: (addresses, { progress }) => {
        for (const address of addresses.filter((one) => !isSilent(one)))
          for (const step of ['accepted', 'handshake'] as const) progress(address, step)
        // Stopped time goes on after one turn. The step for a dial that ends at once must be queued before that.
        dialler.onLinkUp()
        return deps.dial(addresses)
      },
      links: () =>
        Array.from(deps.linked(), (peer) => ({
          peer,
          address: undefined,
          isOutbound: false,
          socket: undefined,
          progress: { ...HEALTHY, receivedAt: performance.now() },
          ping: () => undefined,
          abort: () => undefined,
        })),
      names: new KnownNames(undefined, deps.log),
      prober: {
        probe: ({ address }) => Promise.resolve(isSilent(address) ? 'silent' : 'answered'),
        remember: () => undefined,
      },
    },
  )
  dialler.start()
  return Object.assign(targets, { stop: () => dialler.stop() })
}
