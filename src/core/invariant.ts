/**
 * Assertions of the rules (docs/internals/protocol.md). An invariant holds for every input: bad
 * input is validated and rejected, never asserted. A failed assertion is a bug, and the program
 * must stop because it could lose data.
 */

type Rule = 'R3' | 'R6' | 'R7' | 'R9' | 'R12' | 'R14' | 'L7'

export function invariant(holds: boolean, rule: Rule, what: string): asserts holds {
  if (!holds) throw new Error(`${rule} is broken: ${what}`)
}
