/** Walks the table of Redis commands at two sizes, and names the commands whose cost grows more than it should. */
import { parseArgs } from 'node:util'
import { ProcessCluster } from '../../harness/daemons.ts'
import { cliffOf } from './costs/cliffs.ts'
import { Pair } from './costs/pair.ts'
import type { Cost, Mode } from './costs/pair.ts'
import { isBulk, ROWS } from './costs/rows.ts'
import type { Row } from './costs/rows.ts'

const USAGE = `npm run campaign -- costs [--only PATTERN] [--small N] [--large N]

Runs each Redis command on a small and a large key or database: alone, inside
MULTI and inside a script. Prints the CPU time of one call at both sizes, its
growth, and the longest stall of the event loop, also for a peer that receives
the writes. Exits with 1 if it finds a cliff.

  --only PATTERN   rows that match this regular expression, such as 'DBSIZE|SPOP'
  --small N        elements (1000)
  --large N        elements (100000)`

const { values } = parseArgs({
  options: {
    only: { type: 'string', default: '' },
    small: { type: 'string', default: '1000' },
    large: { type: 'string', default: '100000' },
    help: { type: 'boolean' },
  },
})

if (values.help === true) {
  console.log(USAGE)
  process.exit(0)
}

const SIZES = [Number(values.small), Number(values.large)] as const
/** A garbage collection or a compaction of the store can fall into any measurement. */
const TRIES = 3

function columns(name: string, where: string, cells: string[], remark = ''): string {
  const numbers = cells.map((cell) => cell.padStart(11)).join('')
  return `${name.slice(0, 50).padEnd(51)}${where.padEnd(7)}${numbers}  ${remark}`.trimEnd()
}

const nameOf = ({ line, beside }: Row): string =>
  beside === undefined ? line : `${line} (${beside})`

/** Returns the number of cliffs. */
async function walk(row: Row, mode: Mode, [few, many]: Pair[]): Promise<number> {
  const sides: ('own' | 'peer')[] =
    mode === 'alone' && row.cost !== 'session' ? ['own', 'peer'] : ['own']
  const cliffs = (small: Cost, large: Cost): (string | undefined)[] =>
    sides.map((side) => cliffOf(row.cost, SIZES[1] / SIZES[0], small[side], large[side]))
  const small = await few!.measure(row, mode)
  let large = await many!.measure(row, mode)
  for (let n = 1; n < TRIES && !isBulk(row) && cliffs(small, large).some(Boolean); n++) {
    large = await many!.measure(row, mode)
  }
  const found = cliffs(small, large)
  for (const [at, side] of sides.entries()) {
    const [before, after] = [small[side], large[side]]
    const cells = [before.cpuMs.toFixed(3), after.cpuMs.toFixed(3)]
    cells.push((after.cpuMs / before.cpuMs).toFixed(1), after.stallMs.toFixed(0))
    const remark = found[at] ?? (at === 0 ? large.error?.slice(0, 40) : '')
    const name = at === 0 && mode === 'alone' ? nameOf(row) : ''
    console.log(columns(name, at === 0 ? mode : side, cells, remark))
  }
  return found.filter(Boolean).length
}

const fleet = new ProcessCluster()
try {
  const pairs = [await Pair.start(fleet, SIZES[0]), await Pair.start(fleet, SIZES[1])]
  console.log(columns('', '', [...SIZES.map((size) => `ms, ${size}`), 'growth', 'stall, ms']))
  let cliffs = 0
  for (const row of ROWS.filter((one) => new RegExp(values.only).test(nameOf(one)))) {
    const isAlone = row.cost === 'session' || isBulk(row)
    const modes: Mode[] = isAlone ? ['alone'] : ['alone', 'MULTI', 'script']
    for (const mode of modes) cliffs += await walk(row, mode, pairs)
  }
  console.log(`cliffs and stalls: ${cliffs}`)
  if (cliffs > 0) process.exitCode = 1
} finally {
  await fleet.close()
}
