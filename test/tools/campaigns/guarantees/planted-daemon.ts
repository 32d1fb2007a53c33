/** `hearsayd` with the bug that the variable PLANT names. */
import '../../../../src/util/with-resolvers.ts'
import { PLANTS } from './plants.ts'

PLANTS[process.env['PLANT']!]!.install()
await import('../../../../src/cli/hearsayd.ts')
