import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { findIdentityComparisons } from './item-identity.ts'

const DECLARATIONS = `export interface Dot { counter: number }
export class Item implements Dot { counter = 1; key = '' }
declare const a: Item, b: Item | undefined, dot: Dot, items: readonly Item[]`

const FORBIDDEN = [
  'a === b',
  'dot !== a',
  'Object.is(a, b)',
  'items.includes(a)',
  'items.indexOf(a)',
  'new Set(items)',
  'new Map<Item, number>()',
  'new WeakMap<Item | RegExp, number>()',
]
const ALLOWED = [
  'b === undefined',
  'a.key === b?.key',
  '[a.key].includes(a.key)',
  'new Map<string, Item>()',
]

describe('the check for items that are compared by identity', () => {
  let root: string
  before(() => (root = realpathSync(mkdtempSync(path.join(tmpdir(), 'hearsay-identity-')))))
  after(() => rmSync(root, { recursive: true, force: true }))

  it('reports operators, searches and collections, and nothing else', () => {
    const lines = [...DECLARATIONS.split('\n'), ...ALLOWED, ...FORBIDDEN]
    const config = path.join(root, 'tsconfig.json')
    mkdirSync(path.join(root, 'src/core/items'), { recursive: true })
    writeFileSync(path.join(root, 'src/core/items/item.ts'), lines.join(';\n'))
    writeFileSync(config, JSON.stringify({ compilerOptions: { lib: ['es2023'], types: [] } }))
    const reported = findIdentityComparisons(config).map(
      (line) => lines[Number(line.split(':')[1]) - 1],
    )
    assert.deepEqual(reported, FORBIDDEN)
  })
})
