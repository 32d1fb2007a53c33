/** `npm run nightly`: the long checks that CI leaves out. */
import { execFileSync } from 'node:child_process'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { PROJECT_ROOT } from '../../harness/daemons.ts'
import { choicesOf, program, wholeNumber } from '../../harness/program.ts'
import { PARTS } from './parts.ts'
import { runParts } from './run.ts'

const NAMES = PARTS.map(({ name }) => name)

const { only, minutes, ...options } = program(
  'npm run nightly --',
  'Runs the campaigns, the mutants and the self-tests. Run it again to go on: a part that has passed on this commit is left out.',
)
  .option('--only <parts>', 'which to run', choicesOf(NAMES), NAMES)
  .option('--dir <dir>', 'for logs and results; by default a temporary one for this commit')
  .option('--minutes <m>', 'after which a part has failed', wholeNumber(1), 90)
  .parse()
  .opts<{ only: string[]; minutes: number; dir?: string }>()

const commit = (): string =>
  execFileSync('git', ['rev-parse', 'HEAD'], { cwd: PROJECT_ROOT, encoding: 'utf8' }).trim()
const dir = options.dir ?? path.join(tmpdir(), 'hearsay-nightly', commit())
const parts = PARTS.filter(({ name }) => only.includes(name))

console.log(`The logs are in ${dir}`)
let failed = 0
for await (const { name, outcome, seconds } of runParts(parts, dir, minutes * 60_000)) {
  console.log(`${name}: ${outcome} after ${seconds} s`)
  if (outcome !== 'passed') failed++
}
console.log(`${parts.length - failed} passed, ${failed} failed`)
process.exitCode = failed === 0 ? 0 : 1
