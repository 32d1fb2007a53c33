import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { MUTATIONS } from '../../tools/mutations/all.ts'
import { EXCUSES } from './excuses.ts'

const DOCS = new URL('../../../../docs/', import.meta.url)

function proseOf(page: string): string {
  return readFileSync(new URL(page, DOCS), 'utf8')
    .replaceAll(/\[([^\]]+)\]\([^)]+\)/g, '$1')
    .replaceAll('**', '')
    .replaceAll(/\s+/g, ' ')
}

describe('each excuse of a checker', () => {
  const entries = Object.entries(EXCUSES)

  it('cites a sentence that is on a page for users', () => {
    const unstated = entries.filter(
      ([, { page, sentence }]) =>
        page.startsWith('internals/') || !proseOf(page).includes(sentence),
    )
    assert.deepEqual(unstated, [])
  })

  it('names a mutant that exists', () => {
    const names = new Set(MUTATIONS.map(({ name }) => name))
    assert.deepEqual(
      entries.filter(([, { mutant }]) => !names.has(mutant)),
      [],
    )
  })
})
