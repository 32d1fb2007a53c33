/**
 * Assertions of the rules (docs/internals/protocol.md). An invariant holds for every input: bad
 * input is validated and rejected, never asserted. A failed assertion is a bug, and the program
 * must stop because it could lose data.
 */

type Rule =
  | 'R3 removals-last'
  | 'R4 seen-before-removed'
  | 'R5 atomic-replacement'
  | 'R6 durable-before-visible'
  | 'R7 actor-per-run'
  | 'R8 loss-detection'
  | 'R9 dot-per-change'
  | 'R14 dot-conflict'
  | 'R18 sync-before-send'
  | 'K22 exact-summary'
  | 'O2 hold-back'
  | 'O4 atomic-pull'
  | 'O6 exact-watermarks'
  | 'S2 ask-the-issuer'
  | 'S5 bounded-token'
  | 'D1 disk-bound'
  | 'D2 stall'
  | 'V3 cold-slabs'
  | 'V4 collected-logs'
  | 'L6 no-reader-dots'
  | 'L7 defer-early-removals'
  | 'A4 only-upward'
  | 'A6 atomic-adoption'

export function invariant(holds: boolean, rule: Rule, what: string): asserts holds {
  if (!holds) throw new Error(`${rule} is broken: ${what}`)
}
