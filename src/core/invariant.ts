/**
 * Assertions of the rules (docs/internals/protocol.md). They state what the code around them guarantees for every input. Input itself
 * is checked and refused, never asserted. If an assertion fails, the program has a bug, and must stop because data could
 * be lost.
 */

type Rule = 'R3' | 'R6' | 'R7' | 'R9' | 'R12' | 'R14' | 'L7'

export function invariant(holds: boolean, rule: Rule, what: string): asserts holds {
  if (!holds) throw new Error(`${rule} is broken: ${what}`)
}
