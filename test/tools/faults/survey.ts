/** Which tests reach which faults, and which of them are most likely to notice one. */
import { createHash } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { PROJECT_ROOT } from '../../harness/test-daemon.ts'
import type { Fault } from './plant.ts'
import { compiledName } from './planted-build.ts'
import type { Runner } from './runner.ts'
import type { FileReach, TestReach } from './worker.ts'

const TIMEOUT_MS = 300_000
/** What any test costs besides its own time. */
const OVERHEAD_MS = 30
/** Every daemon reaches some lines. Their own tests must not wait behind all tests that start one. */
const NAMESAKE_WEIGHT = 20

export interface Test extends TestReach {
  file: string
  /** Its place in the file. */
  index: number
  /** Changes with the text of the file. */
  version: string
  atLoad: ReadonlySet<string>
}

/** Runs a file without any fault, unless the ledger has this version of it. */
export async function surveyFile(runner: Runner, file: string, ledger: string): Promise<Test[]> {
  const text = readFileSync(path.join(PROJECT_ROOT, file))
  const version = createHash('sha256').update(text).digest('hex').slice(0, 12)
  const kept = path.join(ledger, `${path.basename(file)}.${version}.json`)
  if (!existsSync(kept)) {
    const result = await runner.run({ file: compiledName(file), fault: '' }, () => TIMEOUT_MS)
    runner.stop()
    for (const failure of result.failures) {
      console.error(`${file} fails without a fault: ${failure.split('\n')[0]}`)
    }
    if (result.reach === undefined) return []
    writeFileSync(kept, JSON.stringify(result.reach))
  }
  const reach = JSON.parse(readFileSync(kept, 'utf8')) as FileReach
  const atLoad = new Set(reach.atLoad)
  return reach.tests.map((test, index) => ({ ...test, file, index, version, atLoad }))
}

export class Survey {
  readonly #tests: readonly Test[]
  readonly #reaching = new Map<string, Test[]>()
  /** By source file. A test is about a file if it reaches faults in it that few other tests reach. */
  readonly #interest = new Map<string, Map<Test, number>>()

  constructor(tests: readonly Test[], faults: readonly Fault[]) {
    this.#tests = tests
    for (const { id } of faults) this.#reaching.set(id, [])
    for (const test of tests) {
      for (const id of new Set([...test.faults, ...test.atLoad])) this.#reaching.get(id)?.push(test)
    }
    for (const { id, file } of faults) {
      const interest = this.#interest.get(file) ?? new Map<Test, number>()
      this.#interest.set(file, interest)
      const reaching = this.#reaching.get(id)!
      for (const test of reaching) {
        interest.set(test, (interest.get(test) ?? 0) + 1 / reaching.length)
      }
    }
  }

  /** The most promising first. */
  reaching({ id, file }: Fault): Test[] {
    const interest = this.#interest.get(file)!
    const promise = (test: Test): number =>
      ((isNamedAfter(test, file) ? NAMESAKE_WEIGHT : 1) * interest.get(test)!) /
      Math.sqrt(test.ms + test.setupMs + OVERHEAD_MS)
    return this.#reaching.get(id)!.toSorted((a, b) => promise(b) - promise(a))
  }

  /** The tests of its file, from the first up to this one. */
  upTo(last: Test): Test[] {
    return this.#tests.filter(({ file, index }) => file === last.file && index <= last.index)
  }
}

function isNamedAfter(test: Test, source: string): boolean {
  return path.basename(test.file).startsWith(path.basename(source, '.ts'))
}
