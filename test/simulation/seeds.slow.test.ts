import { SCALE } from '../harness/scale.ts'
import { describeSeeds, QUICK_SEEDS } from './seeds.ts'

describeSeeds(QUICK_SEEDS + 1, 100 * SCALE)
