import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'

const CORE = new URL('../../../../src/core/', import.meta.url)
const REPLICATION = ['anti-entropy', 'dots', 'gossip', 'map', 'order', 'peers', 'trust', 'wire']
const OF_DATA_TYPES = /from '[./]+\/(?:data-types\/(?!hooks\/)|expiry\/)[^']*'/g

/** Each match in the sources of the core whose path passes `isChecked`, with that path. */
function matchesIn(isChecked: (file: string) => boolean, pattern: RegExp): string[] {
  return readdirSync(CORE, { recursive: true })
    .map(String)
    .filter((file) => file.endsWith('.ts') && isChecked(file))
    .flatMap((file) => {
      const matches = readFileSync(new URL(file, CORE), 'utf8').match(pattern) ?? []
      return matches.map((one) => `${file}: ${one}`)
    })
}

describe('layering of the core:', () => {
  it('replication imports data types and TTLs only through data-types/hooks', () => {
    const isReplication = (file: string): boolean => REPLICATION.includes(file.split('/')[0]!)
    assert.deepEqual(matchesIn(isReplication, OF_DATA_TYPES), [])
  })

  it("only policy.ts reads the replica's role", () => {
    const ownRole = /(?<!event)\.role\b|\{[^{}\n]*\brole\b[^{}\n]*\} =/g
    assert.deepEqual(
      matchesIn((file) => file !== 'contract/policy.ts', ownRole),
      [],
    )
  })
})
