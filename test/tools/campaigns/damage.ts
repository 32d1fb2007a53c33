/**
 * `npm run campaign -- damage --count N --from SEED`: damages the data directory of a real daemon N times, and reports the results.
 * Seeds that find nothing to damage do not count.
 */
import { program, seedOption, wholeNumber } from '../../harness/program.ts'
import { campaign, withFleet } from './campaign.ts'
import { Damaged } from './scenarios/damaged.ts'
import { Tally } from './tally.ts'

const options = program(
  'npm run campaign -- damage',
  'Damages the files of a daemon again and again, and says what became of it.',
)
  .option('--count <n>', 'how many damages', wholeNumber(1), 300)
  .addOption(seedOption('--from <seed>', 'the first seed'))
  .parse()
  .opts<{ count: number; from: number }>()

const tally = new Tally()
let seed = options.from

process.once('exit', () => console.log(tally.text()))
await campaign(() =>
  withFleet(
    () => `seed ${seed}`,
    async (fleet) => {
      const damaged = await Damaged.start(fleet)
      for (let left = options.count; left > 0; seed++) {
        const { damage, done, end, items, rolledBack } = await damaged.run(seed)
        const kind = `${damage.kind} ${damage.target}`
        if (done !== undefined) left--
        tally.add(kind, done === undefined ? 'nothing to do' : end)
        const loss = items === 0 ? '' : `, ${items} items were lost`
        const back = rolledBack ? ', told that it was rolled back' : ''
        console.log(`${seed}: ${done ?? `nothing to ${kind}`}: ${end}${loss}${back}`)
      }
      return true
    },
  ),
)
