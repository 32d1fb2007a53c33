/**
 * `npm run campaign -- power-loss`: kills real daemons under heavy load, and discards what they had
 * not synced. `scenarios/killed.ts` and `shown.ts` say what is checked. Then it ends one repeatedly
 * while its store compacts tables (`scenarios/merges.ts`).
 */
import { spawnSync } from 'node:child_process'
import { program, seedOption, wholeNumber } from '../../harness/program.ts'
import { campaign, withFleet } from './campaign.ts'
import { Kills } from './scenarios/killed.ts'
import { endDuringMerges } from './scenarios/merges.ts'
import { Tally } from './tally.ts'

interface Options {
  lost: number
  merges: number
  seed: number
  withoutSync: boolean
}

const options = program(
  'npm run campaign -- power-loss',
  'Kills daemons under load, and looks for what they had acknowledged.',
)
  .option('--lost <n>', 'with what was not synced lost', wholeNumber(0), 200)
  .option('--merges <n>', 'while tables are merged, or stops', wholeNumber(0), 50)
  .addOption(seedOption('--seed <s>', 'what is drawn'))
  .option('--without-sync', 'show that losses are found: must fail', false)
  .parse()
  .opts<Options>()

/** A world is replaced by a new one before it has so much data that checking it takes long. */
const KILLS_PER_WORLD = 20
const DAEMONS = [1, 3] as const

const tally = new Tally('under load', 'while starting', 'lagging', 'showing')
const totals = {
  worlds: 0,
  starts: 0,
  acknowledged: 0,
  aloneChecks: 0,
  takenBack: 0,
  writes: 0,
  names: 0,
}
let { seed } = options

async function runWorld(daemons: number, most: number): Promise<number> {
  const kind = daemons === 1 ? 'one daemon' : 'one of three'
  let count = 0
  const name = (): string => `seed ${seed} (${kind}), after ${count} kills,`
  await withFleet(name, async (fleet) => {
    const { withoutSync } = options
    const kills = await Kills.start(fleet, { seed, daemons, losesPower: true, withoutSync })
    while (count < most) {
      for (const { moment, writes, names } of await kills.run()) {
        count++
        tally.add(kind, moment)
        totals.writes += writes
        totals.names += names
      }
    }
    await kills.agree()
    totals.worlds++
    totals.starts += kills.starts
    totals.acknowledged += kills.acknowledged
    totals.takenBack += kills.takenBack
    totals.aloneChecks += kills.aloneChecks
  })
  console.log(`seed ${seed}: ${count} kills of ${kind}: nothing is missing`)
  return count
}

async function runWorlds(count: number): Promise<void> {
  for (let left = count; left > 0; seed++) {
    const daemons = DAEMONS[seed % DAEMONS.length]!
    left -= await runWorld(daemons, Math.min(left, KILLS_PER_WORLD))
  }
}

async function runMerges(ends: number): Promise<void> {
  const name = (): string => `seed ${seed} (merges)`
  const acknowledged = await withFleet(name, (fleet) => endDuringMerges(fleet, seed, ends))
  console.log(
    `seed ${seed}: ${ends} stops and kills while tables were merged, ${acknowledged} writes acknowledged: nothing is missing`,
  )
}

process.once('exit', () => {
  const { worlds, starts, acknowledged, aloneChecks, takenBack, writes, names } = totals
  console.log(tally.text())
  console.log(
    `${worlds} worlds, ${starts} starts, ${acknowledged} writes acknowledged; looked at ${aloneChecks} times before a peer could help`,
  )
  console.log(`${takenBack} kills took back a change that a watcher had seen`)
  console.log(`lost for want of a sync: ${writes} pages of writes, ${names} changes of names`)
})
await campaign(async () => {
  if (options.lost > 0) {
    const probe = spawnSync('strace', ['-o', '/dev/null', 'true'], { encoding: 'utf8' })
    if (probe.status !== 0) throw new Error('losing what is not synced needs a strace that works')
  }
  await runWorlds(options.lost)
  if (options.merges > 0) await runMerges(options.merges)
  return true
})
