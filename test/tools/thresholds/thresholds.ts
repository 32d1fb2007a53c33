/**
 * Lists the sizes, counts and times at which the core changes its behaviour, and which of them no seed has crossed. Each seed lowers
 * some of them first, in a copy of the compiled core.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { program, seedOption, wholeNumber } from '../../harness/program.ts'
import { Seeded } from '../../harness/seeded.ts'
import type * as Batch from '../../simulation/batch.ts'
import { generate } from '../../simulation/generator/generate.ts'
import { withCopy } from '../mutations/mutant.ts'
import { constantsOf, Crossings, instrument, PROBE } from './instrument.ts'
import { CROSSED_BY_TEST, OUT_OF_REACH } from './judged.ts'
import { DRAWN_AS_OPTIONS, ENDS_ORDER, LOW_VALUES } from './low-values.ts'

/** By their names, limits and times. Other constants are sizes of fields, tags and estimates. */
const LIMIT = /_(MAX|MIN|MS|LIMITS?|SHARE|FRACTION)(_|$)|^(LIMITS|SPARE_GAPS|ATOMIC)$/
const LOWERED_SHARE = 0.25
const SHORT_LOG_BYTES = 4_000

/** By full name. Each sets its constant to a value, or back. */
const setters = new Map<string, (value: number | undefined) => void>()

const { from, seeds } = program(
  'npm run campaign -- thresholds',
  'Runs seeds of the simulator, and lists the thresholds of the core that none has crossed.',
)
  .option('--seeds <n>', 'how many seeds', wholeNumber(1), 200)
  .addOption(seedOption('--from <seed>', 'the first one'))
  .parse()
  .opts<{ from: number; seeds: number }>()

function withSetter(code: string, fullName: string): string {
  const name = fullName.split(' ')[1]!
  const setter = `((usual) => (value) => { ${name} = value ?? usual })(${name})`
  return `${code.replace(`const ${name} =`, `let ${name} =`)}\nthresholdSetters.set('${fullName}', ${setter});`
}

/** Returns the full names of all numeric constants. */
function instrumentCore(core: string, crossings: Crossings): string[] {
  const modules = readdirSync(core, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.js') && !file.endsWith('messages.js'))
    .map((file) => {
      const code = readFileSync(path.join(core, file), 'utf8')
      return { file, code, constants: constantsOf(code) }
    })
  const fullName = (file: string, name: string): string => `${file.replace(/js$/, 'ts')} ${name}`
  for (const module of modules) {
    const nameOf = (name: string): string | undefined => {
      const home = module.constants.includes(name)
        ? module
        : modules.find(({ code }) => code.includes(`export const ${name} =`))
      return home?.constants.includes(name) === true ? fullName(home.file, name) : undefined
    }
    const lowered = module.constants
      .map((name) => nameOf(name)!)
      .filter((name) => name in LOW_VALUES)
    const code = lowered.reduce(withSetter, instrument(module.code, nameOf, crossings))
    writeFileSync(path.join(core, module.file), code)
  }
  return modules.flatMap(({ file, constants }) => constants.map((name) => fullName(file, name)))
}

function print(title: string, names: readonly string[]): void {
  console.log([`${names.length} ${title}:`, ...names.toSorted()].join('\n  '))
}

await withCopy(path.join(import.meta.dirname, '../../..'), async (build) => {
  const crossings = new Crossings()
  Object.assign(globalThis, { [PROBE]: crossings, thresholdSetters: setters })
  const limits = instrumentCore(path.join(build, 'src/core'), crossings).filter((name) =>
    LIMIT.test(name.split(' ')[1]!),
  )
  const batch = pathToFileURL(path.join(build, 'test/simulation/batch.js'))
  const { runScenario } = (await import(batch.href)) as typeof Batch
  console.log(`--from ${from} --seeds ${seeds}`)
  for (let seed = from; seed < from + seeds; seed++) {
    const random = new Seeded(seed, 'thresholds')
    const lowered = Object.keys(LOW_VALUES).filter(() => random.chance(LOWERED_SHARE))
    for (const [name, value] of Object.entries(LOW_VALUES)) {
      const set = setters.get(name) ?? assert.fail(`the core has no constant ${name}`)
      set(lowered.includes(name) ? value : undefined)
    }
    const scenario = generate(seed)
    const { world } = scenario
    if (world.logBytes === undefined && lowered.some((name) => ENDS_ORDER.includes(name))) {
      world.logBytes = SHORT_LOG_BYTES
      world.kinds = [...world.kinds, 'short logs']
    }
    const result = runScenario(scenario)
    if (!('failure' in result)) continue
    console.log(
      [`seed ${seed} fails with these lowered: ${result.message}`, ...lowered].join('\n  '),
    )
    process.exitCode = 1
  }
  const { byThreshold } = crossings
  const withState = (state: boolean | undefined): string[] =>
    limits.filter((name) => byThreshold.get(name) === state && !DRAWN_AS_OPTIONS.includes(name))
  print('are drawn as options', DRAWN_AS_OPTIONS)
  print('thresholds were crossed', withState(true))
  print(
    'are used only through a variable or as a delay, and were not watched',
    withState(undefined),
  )
  const unjudged = withState(false).filter(
    (name) => !(name in CROSSED_BY_TEST || name in OUT_OF_REACH),
  )
  print('were never crossed, and have no entry in test/tools/thresholds/judged.ts', unjudged)
})
