import assert from 'node:assert/strict'
import { MUTATIONS } from '../../tools/mutations/all.ts'
import { anchorsOf } from '../anchors.ts'
import { EXCUSES } from './excuses.ts'

describe('each excuse of a checker', () => {
  const entries = Object.entries(EXCUSES)

  it('cites a row of the known limits', () => {
    const anchors = anchorsOf('docs/reference/known-limits.md')
    assert.deepEqual(
      entries.filter(([, { limit }]) => !anchors.has(limit)),
      [],
    )
  })

  it('names a mutant that exists', () => {
    const names = new Set(MUTATIONS.map(({ name }) => name))
    assert.deepEqual(
      entries.filter(([, { mutant }]) => !names.has(mutant)),
      [],
    )
  })
})
