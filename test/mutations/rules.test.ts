/** Each mutation of a rule finds the place that it changes. Otherwise it would count as not noticed. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { EXPIRY_MUTATIONS } from './expiry.ts'
import { KIND_MUTATIONS } from './data-types.ts'
import { RULE_MUTATIONS } from './rules.ts'
import { ORDER_MUTATIONS } from './order.ts'

const CORE = new URL('../../src/core/', import.meta.url)

describe('mutations of the rules', () => {
  for (const mutation of [
    ...RULE_MUTATIONS,
    ...KIND_MUTATIONS,
    ...EXPIRY_MUTATIONS,
    ...ORDER_MUTATIONS,
  ]) {
    it(`${mutation.name}: ${mutation.what}`, () => {
      for (const { file, find } of [mutation, ...(mutation.also ?? [])]) {
        const code = readFileSync(new URL(file, CORE), 'utf8')
        assert.equal(code.split(find).length - 1, 1, `${file} has the place once`)
      }
    })
  }
})
