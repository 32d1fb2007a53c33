/** A back office for the workloads that time the command line: a home for its commands, and a PostgreSQL. */
import assert from 'node:assert/strict'
import { chmodSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { finished, Home } from '../../harness/cli.ts'
import type { ProcessCluster } from '../../harness/daemons.ts'
import { Postgres } from '../../harness/postgres.ts'
import { peakMiB } from './machine.ts'

export async function openOffice(
  owner: ProcessCluster,
): Promise<{ home: Home; postgres: Postgres }> {
  // Under root, PostgreSQL runs as another user, who must be able to enter the benchmark's directory.
  chmodSync(tmpdir(), statSync(tmpdir()).mode | 0o011)
  const postgres = await Postgres.create()
  const home = new Home()
  owner.onClose(() => postgres.close())
  owner.onClose(() => home.close())
  return { home, postgres }
}

const SAMPLE_MS = 20

/** Runs a command that must succeed. Its start counts, and the memory is its peak. */
export async function timed(
  home: Home,
  args: string[],
  input = '',
): Promise<{ seconds: number; mib: number }> {
  const began = performance.now()
  const child = home.spawn('hearsay', args)
  child.stdin.end(input)
  let mib = 0
  const sampler = setInterval(() => {
    // A process that has exited has no figures.
    if (child.exitCode === null) mib = peakMiB(child.pid!) || mib
  }, SAMPLE_MS)
  const { code, err } = await finished(child).finally(() => clearInterval(sampler))
  assert.equal(code, 0, err)
  return { seconds: (performance.now() - began) / 1000, mib }
}
