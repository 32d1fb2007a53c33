/** `npm run campaign -- NAME [OPTIONS]`: starts one of the long checks, which parses its options. */
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { Argument } from 'commander'
import { program } from '../../harness/program.ts'

const IN_THIS_FOLDER = [
  'admin-key',
  'age',
  'costs',
  'damage',
  'disk',
  'dissemination',
  'edge',
  'forward',
  'guarantees',
  'import-trial',
  'journal',
  'large-fleet',
  'memory',
  'nat',
  'nightly',
  'power-loss',
  'proxied',
  'redis-programs',
  'remote',
  'roster',
  'soak',
  'upgrade',
  'vm',
]
const FILES = new Map<string, string>([
  ...IN_THIS_FOLDER.map((name) => [name, `${name}.js`] as const),
  ['faults', '../faults/faults.js'],
  ['fuzz', '../fuzz/fuzz.js'],
  ['thresholds', '../thresholds/thresholds.js'],
  ['package-check', '../../compat/package/package.js'],
])

const [name] = program(
  'npm run campaign --',
  'Runs a campaign. docs/internals/testing.md describes each.',
)
  .addArgument(new Argument('<name>', 'NAME --help lists its options').choices([...FILES.keys()]))
  .parse(process.argv.slice(0, 3)).args

// Some campaigns start themselves again from `process.argv`, in a network namespace.
const file = path.join(import.meta.dirname, FILES.get(name!)!)
process.argv.splice(1, 2, file)
await import(pathToFileURL(file).href)
