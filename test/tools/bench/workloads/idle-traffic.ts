/** What an idle daemon sends and receives in a day, with each profile. Every daemon has a network namespace. Needs root. */
import { setTimeout as rest } from 'node:timers/promises'
import { ProcessCluster, until } from '../../../harness/daemons.ts'
import type { Settings } from '../../../harness/daemons.ts'
import { profileSettings } from '../../../harness/default-settings.ts'
import { Namespaces } from '../../../harness/network.ts'
import type { Workload } from '../bench-run.ts'
import { hearsay } from '../systems/hearsay.ts'

const DAY_S = 86_400

interface Shape {
  what: string
  /** Of each daemon. The first is the bootstrap peer, and is not measured. */
  settings: Settings[]
  goal?: string
}

function shapes(count: number): Shape[] {
  const usual = profileSettings('default')
  const all = (settings: Settings): Settings[] => Array.from({ length: count }, () => settings)
  const spoke = (settings: Settings): Settings[] => [usual, { ...settings, listen: [] }]
  return [
    { what: `one of ${count}`, settings: all(usual), goal: '≤ 40' },
    { what: `one of ${count}, wan.yaml`, settings: all(profileSettings('wan')) },
    { what: 'a spoke', settings: spoke(usual) },
    { what: 'a spoke, metered.yaml', settings: spoke(profileSettings('metered')), goal: '≤ 2' },
  ]
}

/** Returns a function that counts the IP bytes of an average daemon, or why there can be no network. */
async function start(fleet: ProcessCluster, { settings }: Shape): Promise<(() => number) | string> {
  const network = Namespaces.create(fleet, settings.length)
  if (typeof network === 'string') return network
  const networkKey = fleet.networkKey().file
  for (const [index, own] of settings.entries()) {
    const bootstrap = fleet.daemons.slice(0, 1).map(({ address }) => address)
    const daemon = await fleet.start({
      ...network.options(index),
      settings: { ...own, networkKey, bootstrap },
    })
    await until('its copy', async () => (await daemon.client.ready()).ready)
    await daemon.client.put(Buffer.from(daemon.name), Buffer.from('up'))
  }
  const measured = [...settings.keys()].slice(1)
  return () => measured.reduce((sum, index) => sum + network.ipBytes(index), 0) / measured.length
}

export const idleTrafficWorkload: Workload = {
  id: 'idle-traffic',
  title: 'idle traffic per daemon, IP bytes in both directions',
  async run(bench) {
    // Several times the longest interval of a profile.
    const seconds = bench.size(2, 1_200)
    const runs = shapes(bench.size(3, 10)).map((shape) => ({
      shape,
      fleet: new ProcessCluster(),
      bytes: (): number => 0,
    }))
    try {
      for (const run of runs) {
        const bytes = await start(run.fleet, run.shape)
        if (typeof bytes === 'string') return bench.progress(`idle-traffic  left out: ${bytes}`)
        run.bytes = bytes
      }
      // Until the daemons have told each other their addresses.
      await rest(bench.size(1_000, 90_000))
      const before = runs.map(({ bytes }) => bytes())
      await rest(seconds * 1000)
      const perDay = runs.map(({ bytes }, i) => ((bytes() - before[i]!) / seconds) * DAY_S)
      await bench.alternate(`${seconds} s`, [hearsay], ({ note }) => {
        for (const [i, { shape }] of runs.entries())
          note(shape.what, 'MB a day', perDay[i]! / 1e6, shape.goal)
        return Promise.resolve()
      })
    } finally {
      for (const { fleet } of runs) await fleet.close()
    }
  },
}
