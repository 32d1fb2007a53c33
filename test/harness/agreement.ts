/** Real daemons under concurrent writes, judged by the kept list of acknowledged ones. */
import assert from 'node:assert/strict'
import { converged } from './daemons.ts'
import type { ProcessCluster, TestDaemon } from './daemons.ts'
import { Ledger } from './ledger.ts'

export const WRITES_EACH = 120

/** Writes on all daemons at once, some writes each. */
export async function writeEverywhere(
  ledger: Ledger,
  daemons: readonly TestDaemon[],
  writes: number,
  tag = '',
): Promise<void> {
  await Promise.all(
    daemons.map((one) => {
      let left = writes
      return ledger.mixed(one.client, `${one.name}${tag}`, () => left-- > 0)
    }),
  )
}

export async function checkAll(ledger: Ledger, daemons: readonly TestDaemon[]): Promise<void> {
  await converged(daemons)
  for (const one of daemons) await ledger.check(one.client, one.name)
}

export function agreesAfterWrites(count: number, fleet: () => ProcessCluster): void {
  it(`converges after concurrent writes on ${count} daemons, and keeps every acknowledged write`, async () => {
    const daemons = await fleet().startMany(count)
    const ledger = new Ledger()
    await writeEverywhere(ledger, daemons, WRITES_EACH)
    await checkAll(ledger, daemons)
    assert.equal(ledger.acknowledged, count * WRITES_EACH)
  })
}
