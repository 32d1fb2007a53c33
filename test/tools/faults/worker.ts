/** Runs tests in a sandbox, order after order. The modules of `src` stay loaded: they cost more than most tests. */
import { randomUUID } from 'node:crypto'
import { chmodSync, readFileSync, writeFileSync } from 'node:fs'
import Mocha from 'mocha'
import { FAULT_FILE, REACHED_FILE, reportAnew, switchOn } from './switch.ts'

export interface Order {
  /** Compiled, and relative to the build. */
  file: string
  /** Empty for none. */
  fault: string
  /** Without titles all tests run, and report what they reach. */
  titles?: string[]
}

export interface TestReach {
  title: string
  ms: number
  /** For the hooks that it shares with other tests. */
  setupMs: number
  faults: string[]
}

export interface FileReach {
  /** Reached while the modules are loaded. */
  atLoad: string[]
  /** Those that passed. */
  tests: TestReach[]
}

export type Report =
  | { type: 'loaded' }
  | { type: 'passed'; title: string }
  | { type: 'failed'; title: string; message: string }
  | { type: 'done'; reach: FileReach | undefined }

const TIMEOUT_MS = 60_000
const uptime = process.uptime.bind(process)

function report(message: Report): void {
  process.send?.(message)
}

async function run({ file, fault, titles }: Order): Promise<void> {
  writeFileSync(FAULT_FILE, fault)
  switchOn(fault)
  const surveys = titles === undefined
  if (surveys) forgetReached()
  const mocha = new Mocha({ timeout: TIMEOUT_MS, bail: !surveys, reporter: 'base' })
  mocha.suite.emit('pre-require', globalThis, file, mocha)
  await import(`../../../${file}?${randomUUID()}`)
  if (!surveys) keepOnly(mocha.suite, new Set(titles))
  report({ type: 'loaded' })
  const runner = mocha.run(() => {
    switchOn('')
    mocha.dispose()
    report({ type: 'done', reach: reach?.() })
  })
  const reach = surveys ? follow(runner) : undefined
  runner.on('pass', (test) => report({ type: 'passed', title: test.fullTitle() }))
  runner.on('fail', (test, error) => {
    report({ type: 'failed', title: test.fullTitle(), message: String(error) })
  })
}

function keepOnly(suite: Mocha.Suite, titles: ReadonlySet<string>): void {
  suite.tests = suite.tests.filter((test) => titles.has(test.fullTitle()))
  for (const inner of suite.suites) keepOnly(inner, titles)
}

/** What happens in `before` and `after` of a suite counts for each of its tests. */
function follow(runner: Mocha.Runner): () => FileReach {
  const atLoad = takeReached()
  const stretches: { of: Mocha.Suite | Mocha.Test; ms: number; faults: string[] }[] = []
  const passed: Mocha.Test[] = []
  let current: Mocha.Suite | Mocha.Test = runner.suite
  let since = uptime()
  const turnTo = (next: typeof current): void => {
    stretches.push({ of: current, ms: Math.ceil((uptime() - since) * 1000), faults: takeReached() })
    current = next
    since = uptime()
  }
  runner.on('suite', turnTo).on('test', turnTo).on('suite end', turnTo)
  runner.on('hook', (hook) => hook.title.startsWith('"after all"') && turnTo(hook.parent!))
  runner.on('pass', (test) => passed.push(test))
  const reachOf = (test: Mocha.Test): TestReach => {
    const own = stretches.find(({ of }) => of === test)!
    const shared = stretches.filter(({ of }) => isWithin(test.parent, of))
    return {
      title: test.fullTitle(),
      ms: own.ms,
      setupMs: shared.reduce((sum, { ms }) => sum + ms, 0),
      faults: [...new Set([own, ...shared].flatMap(({ faults }) => faults))],
    }
  }
  return () => ({ atLoad, tests: passed.map(reachOf) })
}

function isWithin(suite: Mocha.Suite | undefined, outer: unknown): boolean {
  return suite !== undefined && (suite === outer || isWithin(suite.parent, outer))
}

function takeReached(): string[] {
  const ids = readFileSync(REACHED_FILE, 'utf8').split('\n').filter(Boolean)
  forgetReached()
  return [...new Set(ids)]
}

function forgetReached(): void {
  writeFileSync(REACHED_FILE, '')
  // Some tests run a program as another user.
  chmodSync(REACHED_FILE, 0o666)
  reportAnew()
}

// As under the command `mocha`, a rejection that nobody handles fails the test that is running.
process.on('unhandledRejection', (error) => {
  throw error
})
process.on('message', (order: Order) => void run(order))
