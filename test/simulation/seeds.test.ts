import { describeSeeds, QUICK_SEEDS } from './seeds.ts'

describeSeeds(1, QUICK_SEEDS)
