/** Imports point one way. docs/internals/architecture.md#layers explains the order. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'

import { PROJECT_ROOT } from '../../harness/daemons.ts'

/** For each of these folders, its parts from the top. A part may import only from the rows below its own. */
const LAYERS: Record<string, string[][]> = {
  '.': [
    ['build'],
    ['cli', 'web-ui', 'testing', 'index.ts'],
    ['append', 'forward'],
    ['terminal'],
    ['client', 'import', 'daemon.ts'],
    ['servers.ts'],
    ['control', 'redis'],
    ['daemon', 'listeners'],
    ['roster', 'memory'],
    ['config'],
    ['net'],
    ['store'],
    ['core', 'text'],
    ['api'],
    ['util'],
  ],
  core: [
    ['engine'],
    ['links'],
    ['readers'],
    ['expiry', 'gossip'],
    ['convergence', 'order'],
    ['trust', 'writes'],
    ['context'],
    ['peers'],
    ['anti-entropy', 'self'],
    ['contract'],
    ['data-types', 'members'],
    ['commits'],
    ['map'],
    ['memory'],
    ['items'],
    ['dots'],
    ['wire', 'base'],
  ],
  daemon: [
    ['running-daemon.ts'],
    ['server-ports.ts', 'metrics'],
    ['uplink'],
    ['fleet'],
    ['leaf-monitoring'],
    ['maps'],
    ['members'],
    ['health'],
    ['data', 'indexes'],
    ['engine'],
    ['disk'],
    ['base'],
  ],
  roster: [
    ['fleet-roster.ts'],
    ['inviter.ts', 'opening.ts'],
    ['admin'],
    ['roster-maintainer.ts', 'host.ts'],
    ['first-records.ts'],
    ['protocol'],
    ['tickets'],
    ['files'],
    ['records'],
  ],
  net: [
    ['libp2p-transport.ts'],
    ['assemble.ts', 'upkeep.ts'],
    ['link-event-handler.ts', 'surplus-links.ts', 'watched-links.ts'],
    ['running.ts'],
    ['fleet-transport.ts'],
    ['leaf-links'],
    ['channels'],
    ['tuning.ts'],
    ['dial', 'discovery'],
    ['node.ts'],
    ['admission', 'gossip', 'websocket'],
    ['link'],
    ['connect', 'failure-detection'],
    ['libp2p', 'policy'],
    ['address'],
    ['leaf-observer.ts', 'map-network.ts', 'member-view.ts', 'roster-port.ts'],
    ['deadlines.ts', 'guard.ts', 'transport.ts'],
  ],
}

/** The imports that point upward, each with its reason. */
const EXCEPTIONS = [
  // A commit updates the replica and the secondary indexes of the data types in one step.
  { from: 'core/map/', to: 'core/data-types/hooks/' },
  // What a write costs depends on its data type.
  { from: 'core/memory/', to: 'core/data-types/hooks/' },
]

const SOURCES = path.join(PROJECT_ROOT, 'src')
/** Static and dynamic imports and re-exports, also of types. */
const RELATIVE_IMPORT = /\b(?:from |import |import\()'(\.[^']+)'/g

function importsOf(file: string): string[] {
  const source = readFileSync(path.join(SOURCES, file), 'utf8')
  return Array.from(source.matchAll(RELATIVE_IMPORT), ([, to]) => path.join(file, '..', to!))
}

const partOf = (folder: string, file: string): string => path.relative(folder, file).split('/')[0]!

/** The other files directly in `src` are shared by all, such as `errors.ts`. They are below all rows. */
function rowOf(folder: string, part: string): number {
  const row = LAYERS[folder]!.findIndex((parts) => parts.includes(part))
  const isShared = folder === '.' && part.endsWith('.ts')
  assert.ok(row >= 0 || isShared, `${path.join('src', folder, part)} is in no layer`)
  return row >= 0 ? row : Infinity
}

function pointsUpward(folder: string, { from, to }: { from: string; to: string }): boolean {
  const [source, target] = [partOf(folder, from), partOf(folder, to)]
  if (source === '..' || target === '..' || source === target) return false
  if (EXCEPTIONS.some((one) => from.startsWith(one.from) && to.startsWith(one.to))) return false
  const row = rowOf(folder, target)
  return row <= rowOf(folder, source) && row !== Infinity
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

  for (const folder of Object.keys(LAYERS)) {
    it(`import only from lower layers in ${path.join('src', folder)}`, () => {
      const imports = sourceFiles().flatMap((from) => importsOf(from).map((to) => ({ from, to })))
      assert.ok(imports.length > 0)
      assert.deepEqual(
        imports.filter((one) => pointsUpward(folder, one)),
        [],
      )
    })
  }
})
