import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'

const CORE = new URL('../../../src/core/', import.meta.url)
const REPLICATION = ['anti-entropy', 'dots', 'gossip', 'map', 'order', 'peers', 'trust', 'wire']
const OF_DATA_TYPES = /from '[./]+\/(?:data-types\/(?!hooks\/)|expiry\/)[^']*'/g

describe('replication', () => {
  it('imports data types and TTLs only through data-types/hooks', () => {
    const found = REPLICATION.flatMap((folder) =>
      readdirSync(new URL(folder, CORE), { recursive: true })
        .map((name) => `${folder}/${String(name)}`)
        .filter((file) => file.endsWith('.ts'))
        .flatMap((file) => {
          const imports = readFileSync(new URL(file, CORE), 'utf8').match(OF_DATA_TYPES) ?? []
          return imports.map((one) => `${file} imports ${one}`)
        }),
    )
    assert.deepEqual(found, [])
  })
})
