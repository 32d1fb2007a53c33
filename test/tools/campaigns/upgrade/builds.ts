/** The programs of the releases, built from the git history. */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { Option } from 'commander'
import { RELEASES, VERSIONS } from '../../../compat/released/releases.ts'
import { PROJECT_ROOT } from '../../../harness/daemons.ts'
import type { TestDaemon } from '../../../harness/daemons.ts'

/** The only release that this checkout talks to, and the latest that it refuses. */
export const [REFUSED, PREVIOUS] = VERSIONS.slice(-2) as [string, string]
export const CHECKOUT = 'this checkout'

export interface Plan {
  /** The directory in which releases are built, and kept. */
  builds: string
  /** Of each client, between two steps. */
  transactions: number
}

export const BUILDS_OPTION = new Option(
  '--builds <dir>',
  'where the releases are built, and kept',
).default(path.join(tmpdir(), 'hearsay-releases'))

/** The `hearsayd` of a release. */
export function built({ builds, old: version }: { builds: string; old: string }): string {
  const root = path.resolve(builds, version)
  if (!existsSync(path.join(root, 'dist/program'))) {
    mkdirSync(root, { recursive: true })
    const { commit } = RELEASES.find((one) => one.version === version)!
    // The help is built from the manual.
    const archive = ['archive', commit, '.', ':!test', ':!docs/examples']
    const input = execFileSync('git', archive, { cwd: PROJECT_ROOT, maxBuffer: 2 ** 30 })
    execFileSync('tar', ['x'], { cwd: root, input })
    const quiet = { cwd: root, encoding: 'utf8', stdio: 'pipe' } as const
    execFileSync('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund'], quiet)
    execFileSync('npm', ['run', 'build'], quiet)
  }
  return path.join(root, 'bin/hearsayd')
}

export function programOf({ builds }: Plan, release: string): string {
  return release === CHECKOUT
    ? path.join(PROJECT_ROOT, 'bin/hearsayd')
    : built({ builds, old: release })
}

/** Starts a daemon on its data with another release. Stops it first if it runs. */
export async function startWith(plan: Plan, daemon: TestDaemon, release: string): Promise<void> {
  daemon.program = programOf(plan, release)
  await daemon.restart()
}
