/** Scenarios in which the dial policy once failed. A failing seed prints its scenario, to be stored here. */
import type { Fault, Scenario } from './history.ts'
import type { Setting } from './setting.ts'

const ONE_HUB: Omit<Setting, 'role'> = {
  profile: 'default',
  peers: 1,
  roundTripMs: 1,
  writeEveryMs: 200,
  writers: 'daemon',
  isNamedMap: false,
  offlineMs: 0,
  addresses: 1,
  naming: 'ip',
  isWebSocket: false,
}

export function regressionsOf(role: Setting['role']): Record<string, Scenario> {
  const scenario = (setting: Partial<Setting>, ...faults: Fault[]): Scenario => ({
    noise: 1,
    setting: { ...ONE_HUB, role, ...setting },
    faults,
  })
  return {
    'backs off from a 502 at a name with an unreachable IPv6 address': scenario(
      { naming: 'dual-stack', isWebSocket: true },
      ['restartAt502', 3_600_000],
    ),
    'delivers its writes after 7 s of loss while DNS fails': scenario(
      { naming: 'name' },
      ['outageWithoutDns', 7_000, 'fails'],
      ['outageWithoutDns', 7_000, 'hangs'],
    ),
    'dials a name that has worked while DNS fails': scenario({ naming: 'dual-stack' }, [
      'outageWithoutDns',
      120_000,
      'fails',
    ]),
    'keeps a stalled link while a portal answers its dials': scenario({}, [
      'blipBeforeImpostor',
      7_000,
      'accepts',
    ]),
    'returns to a restarted hub behind `ufw limit`': scenario(
      {},
      ...[3_000, 10_000, 20_000, 45_000, 600_000].map((ms): Fault => [
        'restartBehindFirewall',
        ms,
        'rejects',
        0,
      ]),
    ),
    'returns to a restarted hub whose firewall drops the packets of a banned address': scenario(
      { naming: 'two-hosts' },
      ['restartBehindFirewall', 20_000, 'drops', 700],
    ),
    'keeps a link with a round trip of 3 s that loses its ping twice, and then the answer':
      scenario({ roundTripMs: 3_000, writeEveryMs: 3_600_000 }, [
        'losePackets',
        { out: 2, in: 2, syn: 6 },
      ]),
  }
}
