/** Each mutation of a rule finds the place that it changes. Otherwise it would count as not noticed. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { transformSync } from 'esbuild'
import { MUTATIONS } from './all.ts'
import type { Mutation } from './rules.ts'

const CORE = new URL('../../../src/core/', import.meta.url)

/** Throws unless each edit of a mutant finds its place exactly once, and the result parses. */
function checkEdits(mutation: Mutation): void {
  const mutated = new Map<string, string>()
  for (const { file, find, replace } of [mutation, ...(mutation.also ?? [])]) {
    const code = mutated.get(file) ?? readFileSync(new URL(file, CORE), 'utf8')
    const places = code.split(find).length - 1
    assert.equal(places, 1, `its text occurs ${places} times in ${file}`)
    mutated.set(
      file,
      code.replace(find, () => replace),
    )
  }
  // A mutant that names a private member which was renamed would fail to load, and count as caught.
  for (const code of mutated.values()) transformSync(code, { logLevel: 'silent' })
}

describe('each patch for mutation testing', () => {
  it('still matches the compiled code, and yields valid JavaScript', () => {
    const stale = MUTATIONS.flatMap((mutation) => {
      try {
        checkEdits(mutation)
        return []
      } catch (error) {
        return [`${mutation.name}: ${String(error)}`]
      }
    })
    assert.deepEqual(stale, [])
  })
})
