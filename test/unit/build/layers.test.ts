/** Imports point one way. docs/internals/architecture.md#layers explains the order. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'

import { PROJECT_ROOT } from '../../harness/daemons.ts'

/** The folders and files in `src`, from the top. Each may import only from the rows below its own. */
const LAYERS = [
  ['build'],
  ['cli', 'web-ui', 'index.ts'],
  ['client', 'import', 'daemon.ts'],
  ['servers.ts'],
  ['control', 'redis'],
  ['daemon', 'listeners'],
  ['roster'],
  ['config'],
  ['net'],
  ['store'],
  ['core', 'text'],
  ['api'],
  ['util'],
]

const SOURCES = path.join(PROJECT_ROOT, 'src')
/** Static and dynamic imports and re-exports, also of types. */
const RELATIVE_IMPORT = /\b(?:from |import |import\()'(\.[^']+)'/g

const partOf = (file: string): string => file.split(path.sep)[0]!

/** The other files directly in `src` are shared by all, such as `errors.ts`. They are below all rows. */
function rowOf(part: string): number {
  const row = LAYERS.findIndex((parts) => parts.includes(part))
  assert.ok(row >= 0 || part.endsWith('.ts'), `src/${part} is in no layer`)
  return row >= 0 ? row : LAYERS.length
}

function importsOf(file: string): string[] {
  const source = readFileSync(path.join(SOURCES, file), 'utf8')
  return Array.from(source.matchAll(RELATIVE_IMPORT), ([, to]) => path.join(file, '..', to!))
}

function isAllowed(from: string, to: string): boolean {
  const isHelper = rowOf(to) === LAYERS.length
  return from === to || isHelper || rowOf(to) > rowOf(from)
}

function sourceFiles(): string[] {
  const files = readdirSync(SOURCES, { recursive: true, encoding: 'utf8' })
  return files.filter((file) => /\.tsx?$/.test(file))
}

/** One cycle for each back edge of a depth-first search. */
function cyclesOf(imports: Map<string, string[]>): string[] {
  const cycles: string[] = []
  const visited = new Set<string>()
  function visit(file: string, stack: string[]): void {
    if (stack.includes(file)) cycles.push([...stack.slice(stack.indexOf(file)), file].join(' > '))
    if (visited.has(file)) return
    visited.add(file)
    for (const to of imports.get(file) ?? []) visit(to, [...stack, file])
  }
  for (const file of imports.keys()) visit(file, [])
  return cycles
}

describe('the layers of the source code', () => {
  // The linter's `import/no-cycle` does not follow dynamic imports.
  it('have no import cycle, not even through type imports or dynamic imports', () => {
    assert.deepEqual(cyclesOf(new Map(sourceFiles().map((file) => [file, importsOf(file)]))), [])
  })

  it('import only from lower layers', () => {
    const imports = sourceFiles().flatMap((from) => importsOf(from).map((to) => ({ from, to })))
    assert.ok(imports.length > 0)
    assert.deepEqual(
      imports.filter(({ from, to }) => !isAllowed(partOf(from), partOf(to))),
      [],
    )
  })
})
