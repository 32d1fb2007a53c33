/**
 * The ledger of a search. An entry is valid for one version of the compiled core and simulator, because these decide what a
 * seed does.
 */
import * as support from '../harness/stretch-ledger.ts'
import { StretchLedger } from '../harness/stretch-ledger.ts'
import { add, emptyTally } from './tally.ts'
import type { Tally } from './tally.ts'

/** `root` is the directory of the build. */
export function codeHash(root: string): string {
  return support.codeHash(root, {
    'src/core': /./,
    'src/redis': /./,
    'test/harness': /./,
    'test/simulation': /./,
  })
}

export class Ledger extends StretchLedger<Tally> {
  constructor(file: string | undefined, code: string) {
    super(file, code, emptyTally(), add)
  }
}
