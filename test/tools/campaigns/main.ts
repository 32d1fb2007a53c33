/** `npm run campaign -- NAME [OPTIONS]`: starts one of the long checks, which parses its options. */
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { Argument } from 'commander'
import { program } from '../../harness/program.ts'
import { CAMPAIGN_FILES } from './all.ts'

const [name] = program(
  'npm run campaign --',
  'Runs a campaign. docs/internals/testing.md describes each.',
)
  .addArgument(
    new Argument('<name>', 'NAME --help lists its options').choices([...CAMPAIGN_FILES.keys()]),
  )
  .parse(process.argv.slice(0, 3)).args

// Some campaigns start themselves again from `process.argv`, in a network namespace.
const file = path.join(import.meta.dirname, CAMPAIGN_FILES.get(name!)!)
process.argv.splice(1, 2, file)
await import(pathToFileURL(file).href)
