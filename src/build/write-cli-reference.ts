/** `npm run cli-reference` */
import { writeFileSync } from 'node:fs'

import { renderReferencePages } from './reference-pages.ts'

for (const [file, text] of await renderReferencePages()) writeFileSync(file, text)
