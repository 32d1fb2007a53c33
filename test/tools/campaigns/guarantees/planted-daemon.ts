/** `hearsayd` with the bug that the variable PLANT names. */
import { ALL_PLANTS } from './plants.ts'

ALL_PLANTS[process.env['PLANT']!]!.install()
await import('../../../../src/cli/hearsayd.ts')
