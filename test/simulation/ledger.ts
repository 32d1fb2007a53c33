/**
 * The ledger of a search. An entry is valid for one version of the compiled core and simulator, because these decide what a
 * seed does.
 */
import * as support from '../support/stretch-ledger.ts'
import { StretchLedger } from '../support/stretch-ledger.ts'
import { add, emptyTally } from './tally.ts'
import type { Tally } from './tally.ts'

/** Tests, and tools around the simulator, do not count. */
const SIMULATOR_FILES =
  /^(?:checks\/|sim-|fleet|draw|event-|faulty-|quick-|run|scenario|seeded|virtual-)/

/** `root` is the directory of the build. */
export function codeHash(root: string): string {
  return support.codeHash(root, {
    'src/core': /./,
    'test/support': SIMULATOR_FILES,
    'test/simulation': SIMULATOR_FILES,
  })
}

export class Ledger extends StretchLedger<Tally> {
  constructor(file: string | undefined, code: string) {
    super(file, code, emptyTally(), add)
  }
}
