/** What every campaign does with its fleets: a failure shows the daemons, and nothing is left behind, however the program ends. */
import { ProcessCluster } from '../../harness/daemons.ts'

const EXIT_INTERRUPTED = 130

const open = new Set<ProcessCluster>()

/** The machine does not allow it. */
export class NotPermitted extends Error {}

/** For what returns the reason if the machine does not allow it. */
export function permitted<T>(result: T | string): T {
  if (typeof result === 'string') throw new NotPermitted(result)
  return result
}

/** `what` says in the report of a failure what has failed. */
export async function withFleet<T>(
  what: () => string,
  run: (fleet: ProcessCluster) => Promise<T>,
): Promise<T> {
  const fleet = new ProcessCluster()
  open.add(fleet)
  let result: T
  try {
    result = await run(fleet)
  } catch (error) {
    if (!(error instanceof NotPermitted)) console.error(`${what()} failed\n${await fleet.report()}`)
    await close(fleet).catch(console.error)
    throw error
  }
  await close(fleet)
  return result
}

async function close(fleet: ProcessCluster): Promise<void> {
  open.delete(fleet)
  await fleet.close()
}

/** The whole program. It ends with code 0 if `run` resolves to true. */
export async function campaign(run: () => Promise<boolean>): Promise<never> {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.once(signal, () => void interrupted())
  }
  let held = false
  try {
    held = await run()
  } catch (error) {
    console.error(error)
  }
  process.exit(held ? 0 : 1)
}

async function interrupted(): Promise<never> {
  // The last one first, because its network may have been made by an earlier one.
  for (const fleet of [...open].reverse()) await close(fleet).catch(() => undefined)
  process.exit(EXIT_INTERRUPTED)
}

/** Each warning or error in the logs, with the number of its lines. */
export function warningsOf(fleet: ProcessCluster): string[] {
  const counts = new Map<string, number>()
  for (const line of fleet.daemons.flatMap(({ log }) => log.split('\n'))) {
    if (!/^\{"level":[456]0,.*\}$/.test(line)) continue
    const { code, msg } = JSON.parse(line) as { code?: string; msg: string }
    counts.set(code ?? msg, (counts.get(code ?? msg) ?? 0) + 1)
  }
  return [...counts].map(([what, times]) => `${what} (${times})`)
}
