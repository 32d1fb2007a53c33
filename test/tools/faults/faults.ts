/** Whether the tests would notice: `npm run campaign -- faults` plants faults outside of the core, and lists those that pass. */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import path from 'node:path'
import { program, wholeNumber } from '../../harness/program.ts'
import { Seeded } from '../../harness/seeded.ts'
import type { Fault } from './plant.ts'
import { makePlantedBuild, testFiles } from './planted-build.ts'
import { Runner, shareOut } from './runner.ts'
import { Survey, surveyFile } from './survey.ts'
import type { Test } from './survey.ts'
import { batchesOf, nameOf, tryFault } from './trial.ts'
import type { Verdict } from './trial.ts'

interface Options {
  only: string[]
  tests: string[]
  sample?: number
  seed: number
  ms: number
  jobs: number
  ledger?: string
}

const list = (text: string): string[] => text.split(',')
const command = program(
  'npm run campaign -- faults',
  'Plants one fault after the other outside of the core: would the tests notice?',
)
  .option('--only <paths>', 'source files that begin so, such as src/redis/', list, ['src/'])
  .option('--tests <paths>', 'test files that begin so, such as test/unit/redis/', list, ['test/'])
  .option('--sample <n>', 'only this many faults, drawn at random', wholeNumber(1))
  .option('--seed <s>', 'what is drawn', wholeNumber(0), 1)
  .option('--ms <n>', 'of tests for each fault; 0 only lists', wholeNumber(0), 30_000)
  .option('--jobs <j>', 'faults at a time', wholeNumber(1), availableParallelism())
  .option('--ledger <dir>', 'keep results there, and run only tests that are new or changed')

function among<T>(all: readonly T[], fileOf: (one: T) => string, beginnings: string[]): T[] {
  const found = beginnings.flatMap((beginning) => {
    const those = all.filter((one) => fileOf(one).startsWith(beginning))
    return those.length > 0 ? those : command.error(`nothing to try begins with ${beginning}`)
  })
  return [...new Set(found)]
}

function drawn(all: readonly Fault[], { only, sample, seed }: Options): Fault[] {
  const faults = among(all, ({ file }) => file, only)
  return sample === undefined ? faults : new Seeded(seed, 'faults').some(faults, sample)
}

async function main(options: Options, scratch: string): Promise<void> {
  const build = path.join(scratch, 'dist')
  const ledger = options.ledger ?? path.join(scratch, 'ledger')
  mkdirSync(path.join(ledger, 'verdicts'), { recursive: true })
  const files = among(testFiles(), (file) => file, options.tests)
  const all = makePlantedBuild(build)
  const faults = drawn(all, options)
  const runners = Array.from({ length: options.jobs }, () => new Runner(build))

  console.error(`${faults.length} faults; first, which of ${files.length} test files reach them`)
  const tests: Test[] = []
  await shareOut(runners, files, async (runner, file) => {
    tests.push(...(await surveyFile(runner, file, ledger)))
  })
  const survey = new Survey(tests, all)

  let noticed = 0
  await shareOut(runners, faults, async (runner, fault) => {
    const kept = path.join(ledger, 'verdicts', fault.id)
    let verdict: Verdict = { passed: [] }
    if (existsSync(kept)) verdict = JSON.parse(readFileSync(kept, 'utf8')) as Verdict
    const reaching = survey.reaching(fault)
    const passed = new Set(verdict.passed)
    const isUntried = (test: Test): boolean => !passed.has(nameOf(test))
    if (verdict.noticedBy === undefined) {
      const batches = batchesOf(fault, reaching, options.ms)
        .map((batch) => batch.filter(isUntried))
        .filter((batch) => batch.length > 0)
      verdict = await tryFault(runner, survey, fault, batches)
      for (const name of verdict.passed) passed.add(name)
      if (batches.length > 0)
        writeFileSync(kept, JSON.stringify({ ...verdict, passed: [...passed] }))
    }
    if (verdict.noticedBy !== undefined) noticed++
    else console.log(missedLine(fault, reaching.length, reaching.filter(isUntried).length))
  })
  console.log(`\n${noticed} of ${faults.length} faults noticed`)
}

function missedLine({ file, line, what }: Fault, reaching: number, untried: number): string {
  const why = reaching === 0 ? 'not reached' : `${reaching - untried} of ${reaching} tests tried`
  return `${file}:${line} ${what} (${why})`
}

const options = command.parse().opts<Options>()
if (spawnSync('bwrap', ['--version']).error !== undefined) {
  command.error('faulty code runs in a sandbox only: install bubblewrap')
}
const scratch = mkdtempSync(path.join(tmpdir(), 'hearsay-faults-'))
process.on('exit', () => rmSync(scratch, { recursive: true, force: true }))
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))
await main(options, scratch)
