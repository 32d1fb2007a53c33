/** What `npm run nightly` runs, the short parts first. */
import { RELEASES } from '../../compat/released/releases.ts'

export interface Part {
  name: string
  /** The arguments of `node`, relative to the checkout. */
  command: readonly string[]
}

const campaign = (line: string, name = line.split(' ')[0]!): Part => ({
  name,
  command: ['dist/test/tools/campaigns/main.js', ...line.split(' ')],
})

export const PARTS: readonly Part[] = [
  campaign('remote'),
  campaign('proxied'),
  campaign('nat'),
  campaign('roster'),
  campaign('thresholds'),
  campaign('import-trial redis-server'),
  campaign('redis-programs'),
  campaign('costs'),
  campaign('memory'),
  campaign('edge'),
  campaign('package-check'),
  campaign('upgrade'),
  campaign('lifecycle'),
  campaign('lifecycle --self-test --rounds 2', 'lifecycle-self-test'),
  campaign('guarantees --seeds 10'),
  campaign('guarantees --power-loss', 'guarantees-power-loss'),
  campaign('guarantees --self-test', 'guarantees-self-test'),
  campaign('admin-key'),
  campaign('journal'),
  campaign('disk'),
  campaign('power-loss'),
  campaign('dissemination'),
  campaign('age'),
  campaign(`age --upgrade-from ${RELEASES.at(-1)!.version}`, 'age-upgrade'),
  campaign('forward'),
  campaign('mirror'),
  campaign('fuzz --minutes 20'),
  { name: 'mutations', command: ['dist/test/tools/mutations/mutations.js'] },
  {
    name: 'simulate',
    command: ['dist/test/simulation/simulate.js', '--seeds', '10000', '--failures', '10'],
  },
  campaign('large-fleet'),
  campaign('faults --sample 20'),
  campaign('damage --count 50'),
  campaign('soak'),
]
