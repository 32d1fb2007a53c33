/**
 * Whether the simulator would notice: `npm run mutations` breaks each rule of the core, and all must be caught.
 *
 * Caught means that a checker outside the core names a property that does not hold, with the assertions inside the core
 * switched off, while the same seed passes on the original. Of random mutations an exception, or a run that does not
 * end, counts as well.
 */
import { fork } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Failure } from '../../simulation/batch.ts'
import { choicesOf, program, wholeNumber } from '../../harness/program.ts'
import { MUTATIONS } from './all.ts'
import { withCopy, withMutation } from './mutant.ts'
import { randomMutations } from './random.ts'
import { ruleOf } from './rules.ts'
import type { TrialRequest } from './trials.ts'

const ROOT = path.join(path.dirname(fileURLToPath(import.meta.url)), '../../..')
/** For each mutant the trial that killed it last. It is only a hint: a change of the core can give a seed another course. */
const KILLERS = path.join(ROOT, '../test/tools/mutations/killers.json')
const WORKER = 'test/tools/mutations/worker.js'
/** CPU time for one seed: most take a fraction of a second, a heavy one some seconds. */
const HANG_CPU_MS = 60_000
const POLL_MS = 2_000
/** The unit of times in `/proc`, the same on every Linux. */
const TICK_MS = 10
const HEAP_MIB = 1024

type Outcome =
  { kind: 'survived' } | { kind: 'caught' | 'crashed' | 'hung'; trial: string; property: string }

interface Options {
  seeds: number
  jobs: number
  only: string[]
  random: number
  seed: number
}

function optionsOf(): Options {
  const rules = [...new Set(MUTATIONS.map(ruleOf))]
  return program(
    'npm run mutations --',
    'Breaks one rule of the core after the other: would the simulator notice?',
  )
    .option(
      '--only <rules>',
      'rules or mutants, such as "R5,R8 context"',
      choicesOf([...rules, ...MUTATIONS.map(({ name }) => name)]),
      rules,
    )
    .option('--random <n>', 'instead so many small changes drawn at random', wholeNumber(0), 0)
    .option('--seed <s>', 'what is drawn', wholeNumber(0), 1)
    .option('--seeds <n>', 'after which a mutant is given up', wholeNumber(1), 500)
    .option('--jobs <j>', 'mutants at a time', wholeNumber(1), availableParallelism())
    .parse()
    .opts()
}

/** Runs trials until one fails. */
function runTrials(build: string, request: TrialRequest): Promise<Outcome> {
  return new Promise((resolve) => {
    const child = fork(path.join(build, WORKER), [JSON.stringify(request)], {
      execArgv: [`--max-old-space-size=${HEAP_MIB}`],
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    })
    let trial = 'start'
    let said = ''
    let outcome: Outcome | undefined
    let cpuAtSeed = cpuMsOf(child.pid)
    const watch = setInterval(() => {
      if (cpuMsOf(child.pid) - cpuAtSeed < HANG_CPU_MS) return
      const property = `no end within ${HANG_CPU_MS / 1000} s of CPU time`
      outcome = { kind: 'hung', trial, property }
      child.kill('SIGKILL')
    }, POLL_MS)
    child.stderr?.on('data', (text: Buffer) => (said = (said + text.toString()).slice(-2_000)))
    child.on('message', (message: Failure | { trial: string }) => {
      cpuAtSeed = cpuMsOf(child.pid)
      if ('failure' in message) outcome = outcomeOf(trial, message)
      else trial = message.trial
    })
    child.once('exit', (code) => {
      clearInterval(watch)
      const ended = code === 0 ? { kind: 'survived' as const } : undefined
      const property = `exit ${code}: ${said.trim().split('\n').at(-1) ?? ''}`
      resolve(outcome ?? ended ?? { kind: 'crashed', trial, property })
    })
  })
}

/** The CPU time of a process, so that a busy machine does not look like a run that never ends. */
function cpuMsOf(pid: number | undefined): number {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    return (Number(fields[11]) + Number(fields[12])) * TICK_MS
  } catch {
    return 0
  }
}

/** Properties have short names; anything else that was thrown is an exception of the core or the simulator. */
function outcomeOf(trial: string, { failure, message }: Failure): Outcome {
  const isCheck = message.startsWith('CheckFailure')
  const property = isCheck ? failure : (message.split('\n')[0] ?? failure)
  return { kind: isCheck ? 'caught' : 'crashed', trial, property }
}

/** A trial that fails on the original too proves nothing. */
async function checkOriginalPasses(build: string, trials: ReadonlySet<string>): Promise<void> {
  const outcome = await runTrials(build, { first: [...trials] })
  if (outcome.kind !== 'survived')
    throw new Error(`${outcome.trial} fails without any mutation: ${outcome.property}`)
}

function describeOutcome(outcome: Outcome): string {
  if (outcome.kind === 'survived') return 'SURVIVED'
  return `${outcome.kind} by ${outcome.trial}: ${outcome.property}`
}

/** A search can take minutes, so its result must outlast a run that is stopped. */
function saveKillers(killers: Record<string, string>): void {
  const known = Object.fromEntries(MUTATIONS.map(({ name }) => [name, killers[name]]))
  writeFileSync(KILLERS, `${JSON.stringify(known, undefined, 2)}\n`)
}

async function main(): Promise<void> {
  const { seeds, jobs, only, random, seed } = optionsOf()
  const mutations =
    random > 0
      ? randomMutations(ROOT, random, seed)
      : MUTATIONS.filter(
          (mutation) => only.includes(ruleOf(mutation)) || only.includes(mutation.name),
        )
  const killers = JSON.parse(readFileSync(KILLERS, 'utf8')) as Record<string, string>
  const todo = mutations.toReversed()
  const outcomes: Outcome[] = []
  const job = async (build: string): Promise<void> => {
    const failed = new Set<string>()
    for (let mutation = todo.pop(); mutation !== undefined; mutation = todo.pop()) {
      const { name, what } = mutation
      const request = {
        first: name in killers ? [killers[name]!] : [],
        search: { mutation, seeds },
      }
      const outcome = await withMutation(build, mutation, () => runTrials(build, request))
      outcomes.push(outcome)
      if (outcome.kind !== 'survived') failed.add(outcome.trial)
      if (outcome.kind === 'caught') saveKillers(Object.assign(killers, { [name]: outcome.trial }))
      console.log(`${name.padEnd(14)} ${describeOutcome(outcome)}\n${' '.repeat(15)}${what}`)
    }
    await checkOriginalPasses(build, failed)
  }
  await Promise.all(Array.from({ length: jobs }, () => withCopy(ROOT, job)))
  const count = (kind: Outcome['kind']): number =>
    outcomes.filter((one) => one.kind === kind).length
  const noticed = outcomes.length - count('survived')
  console.log(
    `\n${noticed} of ${outcomes.length} mutations noticed: ${count('caught')} by a checker, ${count('crashed')} by an exception, ` +
      `${count('hung')} by a run that does not end; ${count('survived')} survived`,
  )
  const enough = random > 0 || count('caught') === outcomes.length
  process.exitCode = enough ? 0 : 1
}

await main()
