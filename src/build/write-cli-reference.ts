/** `npm run cli-reference` */
import { writeFileSync } from 'node:fs'

import { CLI_REFERENCE, renderCliReference } from './cli-reference.ts'

writeFileSync(CLI_REFERENCE, await renderCliReference())
